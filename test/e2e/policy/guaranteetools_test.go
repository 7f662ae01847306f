package policy_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/narrow"
	"github.com/psych-systems/psych-go/spec"
)

// payTool is a write that makes a payment with [trial.execute], implemented as one kind of tool.
type payTool struct {
	name   string
	kind   narrow.Kind
	public string
	// grant adds the tool to the trial and to the Spec of its caller.
	grant func(x *trial, agent *spec.Spec)
	// serve handles a Run's wait for the tool's result. It is nil if the runtime makes the call.
	serve func(x *trial, runID string, wait journal.Suspended)
}

// paySchema has the amount in "task", as a string, because a peer takes nothing else.
const paySchema = `{"type":"object","properties":{"task":{"type":"string"},"account":{"type":"string"}}}`

var payTools = []payTool{
	{name: "server", kind: toolkind.Server, public: "bank__pay", grant: grantServer(`{"destructiveHint":false}`)},
	{name: "unannotated-server", kind: toolkind.Server, public: "bank__pay", grant: grantServer("")},
	{name: "peer", kind: toolkind.Peer, public: "bank__ask", grant: grantPeer},
	{name: "Go-tool", kind: toolkind.Host, public: "pay", grant: grantGoTool(false)},
	{name: "uninterruptible-Go-tool", kind: toolkind.Host, public: "pay", grant: grantGoTool(true)},
	{name: "function", kind: toolkind.Client, public: "client__pay", grant: grantClientTool(true), serve: serveFunction},
	{name: "front-end-tool", kind: toolkind.Client, public: "client__pay", grant: grantClientTool(false), serve: serveInFrontEnd},
}

func grantServer(annotations string) func(*trial, *spec.Spec) {
	return func(x *trial, agent *spec.Spec) {
		tool := mcptest.Tool{Name: "pay", InputSchema: paySchema, Annotations: annotations}
		tool.Call = func(ctx context.Context, call mcptest.Call) mcptest.Result {
			if x.execute(ctx, string(call.Arguments)) != nil {
				panic(http.ErrAbortHandler)
			}
			return mcptest.Text("paid")
		}
		agent.MCPServers = []spec.Server{{Name: "bank", URL: mcptest.NewServer(x.t, mcptest.Tools(tool)).URL()}}
	}
}

func grantPeer(x *trial, agent *spec.Spec) {
	server := newPeerServer(x.t, func(ctx context.Context, task string) string {
		if x.execute(ctx, fmt.Sprintf(`{"task":%q}`, task)) != nil {
			panic(http.ErrAbortHandler)
		}
		return "paid"
	})
	agent.Peers = []spec.Peer{{Name: "bank", URL: server}}
}

func grantGoTool(isUninterruptible bool) func(*trial, *spec.Spec) {
	return func(x *trial, agent *spec.Spec) {
		tool := psych.NewTool("pay", "Pays.", func(ctx context.Context, _ psych.Scope, in map[string]string) (string, error) {
			return "paid", x.execute(ctx, fmt.Sprintf(`{"task":%q,"account":%q}`, in["task"], in["account"]))
		}).WithSchema(paySchema)
		if isUninterruptible {
			tool = tool.Uninterruptible()
		}
		x.hostTools = []psych.HostTool{tool}
		agent.Tools = []string{"pay"}
	}
}

func grantClientTool(isFunction bool) func(*trial, *spec.Spec) {
	return func(x *trial, agent *spec.Spec) {
		x.clientTools = []journal.ClientTool{{Name: "pay", InputSchema: []byte(paySchema), Claimable: isFunction}}
		agent.ClientTools = true
	}
}

// serveFunction does what a client library does: it claims the call until its turn has come, executes it and returns the result.
func serveFunction(x *trial, runID string, wait journal.Suspended) {
	claimant := fmt.Sprintf(`"call_id":%q,"claimant":"backend"`, wait.CallID)
	claim := func() response { return x.post(x.token, "/v1/runs/"+runID+"/claim", "{"+claimant+"}") }
	claimed := claim()
	for gjson.Get(claimed.body, "error.code").Str == "not_claimant" {
		time.Sleep(pollInterval)
		claimed = claim()
	}
	if claimed.status != http.StatusOK {
		x.t.Logf("the claim got %d %s", claimed.status, claimed.body)
		return
	}
	outcome := journal.OutcomeOK
	if x.execute(x.t.Context(), gjson.Get(claimed.body, "arguments").Raw) != nil {
		outcome = journal.OutcomeUnknown
	}
	got := x.post(x.token, "/v1/runs/"+runID+"/result", fmt.Sprintf(`{%s,"outcome":%q,"text":"paid"}`, claimant, outcome))
	if got.status != http.StatusOK {
		x.t.Errorf("the result got %d %s", got.status, got.body)
	}
}

// serveInFrontEnd executes the call without a claim.
func serveInFrontEnd(x *trial, runID string, wait journal.Suspended) {
	ctx := x.t.Context()
	var err error
	if errors.Is(x.execute(ctx, string(wait.Arguments)), errLost) {
		err = runstore.ReturnUnknown(ctx, x.runtime.Runs().Store(), runID, wait.CallID, "ann", "the page has sent no result")
	} else {
		err = x.runtime.Runs().Answer(ctx, runID, wait.CallID, "ann", []byte(`{"result":{"action":"accept","content":{"text":"paid"}}}`))
	}
	if err != nil {
		x.t.Logf("the result was rejected: %v", err) // as after Stop; the outcomes are checked
	}
}
