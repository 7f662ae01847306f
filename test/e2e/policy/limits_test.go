package policy_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/varied"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

// till is a server with the writes refund and note and the read-only tool find. It executes a call whose arguments have
// "lose", but drops its response.
type till struct {
	t       testing.TB
	server  *mcptest.Server
	version spec.Version
	sandbox bool

	mu      sync.Mutex
	refunds []float64
}

func newTill(t testing.TB, programs bool) *till {
	s := &till{t: t, sandbox: programs}
	refund := mcptest.Tool{Name: "refund", InputSchema: `{"type":"object"}`, Call: func(_ context.Context, call mcptest.Call) mcptest.Result {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.refunds = append(s.refunds, gjson.GetBytes(call.Arguments, "amount").Float())
		return mcptest.Text("refunded")
	}}
	note := mcptest.Tool{Name: "note", InputSchema: `{"type":"object"}`}
	find := mcptest.Tool{Name: "find", InputSchema: `{"type":"object"}`, Annotations: `{"readOnlyHint":true}`}
	s.server = mcptest.NewServer(t, mcptest.Tools(refund, note, find))
	for _, tool := range []string{"refund", "find"} {
		s.server.On(mcptest.CallOf(tool), mcptest.Do("lose on request", func(x *mcptest.Exchange) {
			if gjson.GetBytes(x.Request.Params, "arguments.lose").Bool() {
				x.Reply() // this executes the tool
				panic(http.ErrAbortHandler)
			}
		}))
	}
	server := spec.Server{Name: "shop", URL: s.server.URL()}
	helper := harness.Agent(t, nil, server).Spec()
	s.version = harness.Agent(t, func(agent *spec.Spec) {
		agent.Agents = []spec.Agent{{Name: "helper", Description: "Helps.", Spec: &helper}}
		if programs {
			harness.WithPrograms(func(code *spec.CodeExecution) { code.Approvals = spec.ApprovalsSuspend })(agent)
		}
	}, server)
	return s
}

// start starts a node on which only the rules hold calls. Its model follows a [harness.Script], in varying words.
func (s *till) start(options psych.Options, rules ...approval.Rule) *node {
	options.MCP = &psych.MCP{}
	options.Model = psych.UseModel(varied.Model{Port: harness.ScriptFollower{}, Seed: 1, FreeText: []string{"why"}})
	options.Approvals.Custom = rules
	if options.Approvals.Selectors == nil {
		options.Approvals.Selectors = []string{}
	}
	if s.sandbox {
		options.Sandbox = newSandbox(s.t)
	}
	return startNode(s.t, options, map[string]spec.Version{"agent": s.version})
}

func (s *till) wantRefunds(want ...float64) {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Equal(s.refunds, want) {
		s.t.Errorf("the server made the refunds %v, want %v", s.refunds, want)
	}
}

func refundOf(amount any) string {
	return fmt.Sprintf(`shop__refund {"amount":%v,"why":"It was damaged."}`, amount)
}

// inTurns returns the input with which the model makes one call in each turn.
func inTurns(calls ...string) string {
	return harness.Script(slices.Collect(slices.Chunk(calls, 1))...)
}

// viaHelper returns a call of the sub-agent, which makes the given calls.
func viaHelper(calls ...string) string { return fmt.Sprintf(`helper {"task":%q}`, inTurns(calls...)) }

// viaCallTool returns a call of a deferred tool; see [till.deferTools].
func viaCallTool(call string) string {
	name, arguments, _ := strings.Cut(strings.TrimPrefix(call, "shop__"), " ")
	return fmt.Sprintf(`call_tool {"server":"shop","tool":%q,"arguments":%s}`, name, arguments)
}

// viaProgram returns a call of run_code, whose program makes the given calls and ignores their errors.
func viaProgram(calls ...string) string {
	var code strings.Builder
	for _, call := range calls {
		name, arguments, _ := strings.Cut(strings.ReplaceAll(call, "true", "True"), " ")
		fmt.Fprintf(&code, "try:\n  await %s(**%s)\nexcept Exception:\n  pass\n", name, arguments)
	}
	return fmt.Sprintf(`run_code {"code":%q}`, code.String())
}

// held returns the wait of a Run that must be suspended by the given rule.
func (n *node) held(id, rule string) journal.Suspended {
	n.t.Helper()
	state, err := journal.Fold(slices.Values(n.records(id)))
	check(n.t, err)
	waiting := state.Waiting()
	if len(waiting) != 1 || waiting[0].Wait.Rule != rule {
		n.t.Fatalf("the Run does not wait because of %s alone: %+v", rule, n.records(id))
	}
	return *waiting[0].Wait
}

// decideAndResume approves or denies a Run's only wait, and continues the Run until it rests again.
func (n *node) decideAndResume(id string, approve bool, options ...psych.DecisionOption) string {
	n.t.Helper()
	if approve {
		check(n.t, n.runtime.Runs().Approve(n.t.Context(), id, "", "cho", append(options, n.seen(id))...))
	} else {
		check(n.t, n.runtime.Runs().Deny(n.t.Context(), id, "", "cho", "no"))
	}
	return n.wait(n.runtime.Resume(n.t.Context(), id))
}

func wantContains(t testing.TB, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q lacks %q", text, part)
		}
	}
}

// deferTools makes the agent call the server's tools through call_tool.
func (s *till) deferTools() {
	definition := s.version.Spec()
	definition.MCPServers[0].Preload = new(false)
	s.version = harness.Agent(s.t, func(agent *spec.Spec) { *agent = definition })
}
