package interop_test

import (
	"context"
	"fmt"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/gateway"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

// servedAgent is the HTTP API with the Spec "agent", whose model follows a [harness.Script].
type servedAgent struct {
	scriptedAgent
	url    string
	ledger *harness.Ledger
}

// serveAgent accepts the tokens "ann", of an approver, "bob", and "root", which has ann's Scope and administers it.
func serveAgent(t *testing.T) servedAgent {
	ledger := harness.NewLedger(t)
	ask := harness.Tool("ask", func(call mcptest.Call) mcptest.Result {
		if call.InputResponses != nil {
			return mcptest.Text(string(call.InputResponses))
		}
		return mcptest.Wants(`{"q":{"method":"elicitation/create","params":{"message":"Which colour?",
			"requestedSchema":{"type":"object","properties":{"colour":{"type":"string"}}}}}}`, "")
	})
	sum := harness.Tool("sum", nil)
	sum.OutputSchema = `{"type":"object","properties":{"sum":{"type":"integer"}},"required":["sum"]}`
	sum.Call = func(context.Context, mcptest.Call) mcptest.Result {
		return mcptest.Raw(`{"content":[],"structuredContent":{"sum":5}}`)
	}
	forms := spec.Server{Name: "forms", URL: mcptest.NewServer(t, mcptest.Tools(ask, sum)).URL()}
	version := harness.Agent(t, func(s *spec.Spec) { s.AskUser = true }, harness.ServerSpec(ledger.Server), forms)
	specs := func() map[string]spec.Version { return map[string]spec.Version{"agent": version} }

	runtime := harness.Start(t, psych.Options{Model: psych.UseModel(harness.ScriptFollower{}), Store: harness.NewStore(t), MCP: &psych.MCP{Elicitation: true}})
	api := httpapi.New(httpapi.Options{
		Runtime: runtime, Specs: specs, Rate: 1 << 20, Burst: 1 << 20, Logger: zaptest.NewLogger(t, zaptest.Level(zap.ErrorLevel)),
		Access: access.Known{
			"ann":  {Scope: harness.Acme, Roles: []access.Role{access.Approver}},
			"bob":  {Scope: psych.Scope{Tenant: "acme", Principal: "bob"}},
			"root": {Scope: harness.Acme, Roles: []access.Role{access.Approver, access.Admin, access.Operator}},
		},
	})
	mcp := gateway.New(gateway.Options{Runtime: runtime, Door: api, Specs: specs})
	for _, pattern := range []string{gateway.Path, gateway.AgentPath, gateway.AgentMetadata} {
		api.Mount(pattern, mcp)
	}
	server := httptest.NewServer(api)
	var serving sync.WaitGroup
	serving.Go(func() { _ = runtime.Serve(t.Context()) })
	t.Cleanup(func() {
		mcp.EndListening()
		api.EndStreams()
		server.Close()
		serving.Wait()
	})
	return servedAgent{scriptedAgent{runtime, version}, server.URL, ledger}
}

// The clients of mcp and fastmcp use the gateway and the agent endpoint, in each protocol generation that they support:
// calls, approvals, forms and follow-ups. The client of a2a-sdk runs with and without streaming: follow-ups, approvals,
// questions, listing, cancellation and errors.
func TestPythonClients_UseGatewayAndAgent(t *testing.T) {
	t.Parallel()
	for script, client := range map[string]struct {
		requirements string
		calls        int32
	}{"sdk1_client.py": {"mcp1", 2}, "sdk2_client.py": {"mcp2", 8}, "a2a_client.py": {"mcp2", 2}} {
		t.Run(script, func(t *testing.T) {
			t.Parallel()
			agent := serveAgent(t)
			runPython(t, client.requirements, script, agent.url)
			if got, want := agent.ledger.Ran(), [3]int32{client.calls, 0, client.calls}; got != want {
				t.Errorf("read, write and drop ran %v times, want %v", got, want)
			}
		})
	}
}

// An agent on a2a-sdk serves JSON-RPC and HTTP+JSON: messages, artifacts, failures, questions and cancellation.
func TestPythonAgent_IsPeer(t *testing.T) {
	t.Parallel()
	server := servePython(t, "mcp2", "a2a_server.py")
	task := func(text string) string { return fmt.Sprintf(`%s {"task":%q}`, "historian__ask", text) }
	for i, path := range []string{"/rpc", "/rest"} {
		// Each path has its own runtime, which would otherwise hold the repeat of the cancelled task.
		agent := newScriptedAgent(t, spec.Server{URL: server.Origin()}, nil, psych.MCP{})
		agent.version = harness.Agent(t, func(s *spec.Spec) { s.Peers = []spec.Peer{{Name: "historian", URL: server.Origin() + path}} })
		since := len(server.Requests())
		agent.expect(t, task("echo"), journal.OutcomeOK, "echo")
		agent.expect(t, task("data"), journal.OutcomeOK, `"year"`)
		agent.expect(t, task("fail"), journal.OutcomeError, "The archive is closed.")
		agent.expect(t, task("ask"), journal.OutcomeOK, "Thanks for: 1969", `{"answer":"1969"}`)
		if requests := server.Requests()[since:]; !strings.HasPrefix(requests[len(requests)-1].Path, path) {
			t.Errorf("the peer at %s was called at %s", path, requests[len(requests)-1].Path)
		}

		run, err := agent.Start(harness.Timeout(t, time.Minute), harness.Acme, agent.version, harness.Script([]string{task("slow")}))
		must(t, err)
		for record := range run.Records() {
			if _, started := record.Entry.(journal.TaskStarted); started {
				run.Cancel()
			}
		}
		harness.Eventually(t, "the task is cancelled", func() bool { return server.Ran("cancel") == i+1 })
	}
}
