package clients_test

import (
	"cmp"
	"context"
	"fmt"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/gateway"
	"github.com/psych-systems/psych-go/grant/browser"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/internal/core/waitkind"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/tokenstore/memory"
)

// causes holds, for each kind of wait, the call that causes it and what a user must then read.
var causes = map[waitkind.Kind]struct {
	tool, arguments string
	shows           []string
}{
	waitkind.Approval:      {"shop__refund", `{"amount":500}`, []string{"shop__refund", "500", "private", "shop__read"}},
	waitkind.Question:      {"ask_user", `{"question":"Which colour?","options":["red","blue"]}`, []string{"Which colour?"}}, // the answer is neither
	waitkind.ClientTool:    {"client__locate", `{}`, nil},
	waitkind.Elicitation:   {"shop__order", `{}`, []string{"shop__order", "Which size?"}},
	waitkind.Authorization: {"crm__contacts", `{}`, []string{"crm"}},
}

// effects holds, for each action, the decision that the journal must then have, and whether that has the choice's text.
var effects = map[waitkind.Action]struct{ approved, hasText bool }{
	waitkind.Approve: {true, false}, waitkind.Deny: {false, true}, waitkind.Answer: {true, true}, waitkind.Decline: {false, false},
	waitkind.Return: {true, true}, waitkind.Fail: {true, true}, waitkind.Cancel: {},
}

// waitFixture serves the Spec "waits". Its model reads labelled data, and then causes the wait that the input names.
type waitFixture struct {
	t        *testing.T
	url      string
	runtime  *psych.Runtime
	requests *atomic.Int64
}

func (waitFixture) Generate(_ context.Context, request model.Request, _ func(string)) (model.Response, error) {
	first := slices.IndexFunc(request.Messages, func(m model.Message) bool { return m.Role == model.RoleUser })
	switch cause := causes[waitkind.Kind(request.Messages[first].Text)]; len(request.Messages) - first {
	case 1:
		return model.Response{ToolCalls: []model.ToolCall{harness.Call("c1", "shop__read", "{}")}}, nil
	case 3:
		return model.Response{ToolCalls: []model.ToolCall{harness.Call("c2", cause.tool, cause.arguments)}}, nil
	default:
		return harness.Say("done"), nil
	}
}

func waitServers(t *testing.T) []spec.Server {
	const readOnly = `{"readOnlyHint":true}`
	ok := func(context.Context, mcptest.Call) mcptest.Result { return mcptest.Text("ok") }
	shop := mcptest.NewServer(t, mcptest.Tools(
		mcptest.Tool{Name: "read", Annotations: readOnly, Call: ok}, mcptest.Tool{Name: "refund", Call: ok},
		mcptest.Tool{Name: "order", Annotations: readOnly, Call: func(ctx context.Context, call mcptest.Call) mcptest.Result {
			if len(call.InputResponses) > 0 {
				return ok(ctx, call)
			}
			return mcptest.Wants(`{"size":{"method":"elicitation/create","params":{"message":"Which size?","requestedSchema":`+
				`{"type":"object","properties":{"answer":{"type":"string"}}}}}}`, "")
		}},
	))
	crm := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{Name: "contacts", Annotations: readOnly, Call: ok}),
		mcptest.Protected(mcptest.NewAuthorizationServer(t, mcptest.Authority{}), mcptest.Protection{}))
	return []spec.Server{{Name: "shop", URL: shop.URL()}, {Name: "crm", URL: crm.URL(), OAuth: &spec.OAuth{Grant: spec.GrantAuthorizationCode}}}
}

// newWaitFixture returns a fixture for one kind of wait. Only that for authorization has the protected server, for which
// every Run would wait.
func newWaitFixture(t *testing.T, kind waitkind.Kind) waitFixture {
	servers := waitServers(t)
	if kind != waitkind.Authorization {
		servers = servers[:1]
	}
	version := harness.Agent(t, func(s *spec.Spec) { s.Name, s.AskUser, s.ClientTools = "waits", true, true }, servers...)
	return serveWaits(t, version, waitFixture{})
}

// serveWaits publishes a Version under the name "waits".
func serveWaits(t *testing.T, version spec.Version, port model.Port, changes ...func(*psych.Options)) waitFixture {
	specs := func() map[string]spec.Version { return map[string]spec.Version{"waits": version} }
	consents := &browser.Redirect{Store: memory.New(), Back: "https://agents.example.com/console/"}
	f := waitFixture{t: t, requests: new(atomic.Int64)}
	options := psych.Options{
		Store: harness.NewStore(t), Model: psych.UseModel(port), MCP: &psych.MCP{Elicitation: true, TokenStore: consents.Store, Redirect: consents},
		Approvals: approval.Rules{Never: []string{"client__*"}, Labels: map[string][]string{"private": {"shop__read"}}},
	}
	for _, change := range changes {
		change(&options)
	}
	f.runtime = harness.Start(t, options)
	api := httpapi.New(httpapi.Options{Runtime: f.runtime, Access: protocolCallers, Specs: specs, Consents: consents, Rate: 1 << 20, Burst: 1 << 20})
	agents := gateway.New(gateway.Options{Runtime: f.runtime, Door: api, Specs: specs})
	api.Mount(gateway.AgentPath, agents)
	server := httptest.NewServer(api)
	var serving sync.WaitGroup
	serving.Go(func() { _ = f.runtime.Serve(t.Context()) })
	t.Cleanup(func() { agents.EndListening(); api.EndStreams(); server.Close(); serving.Wait() })
	f.url = server.URL
	return f
}

// open starts a Run that waits, and checks that the protocol describes the wait as the HTTP API does.
func (f waitFixture) open(t *testing.T, p protocol, kind waitkind.Kind) *exchange {
	f.t = t
	e := &exchange{waitFixture: &f, token: "approver", input: string(kind), thread: fmt.Sprint("t", f.requests.Add(1))}
	p.show(e)
	want := e.post("/v1/runs/"+e.run, nil).Get("waits.0")
	if want.Get("kind").Str != string(kind) {
		t.Fatalf("run %q waits for %s", e.run, want.Raw)
	}
	for field, value := range want.Map() {
		if field == "first_seq" {
			continue // a protocol puts it in the wait's ID, so its clients send no "seen"
		}
		if field == "requested_at" {
			continue // it orders a queue of Runs, which only the HTTP API lists
		}
		if got := e.wait.Get(field); fmt.Sprint(got.Value()) != fmt.Sprint(value.Value()) {
			t.Errorf("the wait's %s is %s, but %s in the HTTP API", field, got.Raw, value.Raw)
		}
	}
	if contains(t, e.text, causes[kind].shows...); kind == waitkind.Approval {
		contains(t, e.text, want.Get("because").Str)
	}
	return e
}

// decision returns the Run's only decision, or nil.
func (e *exchange) decision() *journal.Resumed {
	records, err := e.runtime.Runs().Records(e.t.Context(), e.run, 0)
	check(e.t, err)
	for _, record := range records {
		if resumed, ok := record.Entry.(journal.Resumed); ok {
			return &resumed
		}
	}
	return nil
}

func (e *exchange) wantRejected(response, message string) {
	e.t.Helper()
	if e.decision() != nil || !strings.Contains(response, message) {
		e.t.Fatalf("want no decision and an error with %q, got %.500s", message, response)
	}
}

// checkAction sends the invalid variants of a decision, which must leave the Run waiting, and then the valid one.
func checkAction(e *exchange, p protocol, key string, action waitkind.Action) {
	effect, known := effects[action]
	if !known {
		e.t.Fatalf("add the action %s to effects", action)
	}
	hasText := effect.hasText && p.exempt[key+"/oversized"] == ""
	if hasText {
		e.wantRejected(p.decide(e, choice{action: action, text: strings.Repeat("x", agentrun.MaxDecision+1)}), "too large")
	}
	if action == waitkind.Approve {
		e.wantRejected(p.decide(e, choice{action: action, extra: object{"args": object{"amount": 5}}}), "unknown field")
		approver := e.token
		e.token = "ann"
		e.wantRejected(p.decide(e, choice{action: action}), "approver")
		e.token = approver
	}
	response := p.decide(e, choice{action: action, text: "teal"})
	want := journal.StateAborted
	if action != waitkind.Cancel {
		got := e.decision()
		if got == nil {
			e.t.Fatalf("no decision was recorded: %s", response)
		}
		// MCP passes on the client's response, so it records a refusal as an answer.
		equal(e.t, "approved", got.Approved && !strings.Contains(string(got.Answer), "decline"), effect.approved)
		equal(e.t, "has the text", strings.Contains(got.Why+string(got.Answer), "teal"), hasText)
		equal(e.t, "failed", strings.Contains(string(got.Answer), `"failed":true`), action == waitkind.Fail)
		equal(e.t, "by", got.By, harness.Acme.Principal)
		want = journal.StateCompleted
	}
	result, _ := e.runtime.Wait(e.t.Context(), e.run) // a cancelled Run has an error
	equal(e.t, "state", result.State, want)
}

// checkSelfApprover approves ann's call with the role self_approver: first as bob, which must fail, and then as ann.
func checkSelfApprover(e *exchange, p protocol) {
	other := *e
	other.token = "own-bob"
	response := p.decide(&other, choice{action: waitkind.Approve})
	// An AG-UI request repeats the user's message, so bob's starts a Run of his own, which makes the same call.
	_, err := e.runtime.As(psych.Scope{Tenant: harness.Acme.Tenant, Principal: "bob"}).Find(e.t.Context(), other.run)
	showsOwnRun := err == nil && !strings.Contains(response, e.run)
	if e.decision() != nil || (strings.Contains(response, "shop__refund") && !showsOwnRun) {
		e.t.Fatalf("another user decided or read the call: %.500s", response)
	}
	e.token = "own-ann"
	checkAction(e, p, "approval/approve", waitkind.Approve)
}

// Every protocol shows every kind of wait, and takes each of its decisions unless it has an exemption.
func TestProtocols_CoverEveryWaitAndDecision(t *testing.T) {
	testenv.Gate(t, "takes seconds")
	t.Parallel()
	for _, row := range waitkind.Table {
		if row.Deniable {
			continue // a message denies it; see TestOnDemand_AnswersANewMessageInEveryProtocol
		}
		t.Run(string(row.Kind), func(t *testing.T) {
			if _, ok := causes[row.Kind]; !ok {
				t.Fatal("add the kind to causes")
			}
			f := newWaitFixture(t, row.Kind)
			for name, p := range agentProtocols {
				for _, action := range slices.DeleteFunc([]waitkind.Action{row.Accept, row.Reject}, func(a waitkind.Action) bool { return a == "" }) {
					t.Run(name+"/"+string(action), func(t *testing.T) {
						e, key := f.open(t, p, row.Kind), string(row.Kind)+"/"+string(action)
						if cmp.Or(p.exempt[string(row.Kind)], p.exempt[key]) == "" {
							checkAction(e, p, key, action)
						}
					})
				}
				if row.Kind == waitkind.Approval && p.exempt["approval"] == "" {
					t.Run(name+"/self_approver", func(t *testing.T) { checkSelfApprover(f.open(t, p, row.Kind), p) })
				}
			}
		})
	}
}

func TestWaitKinds_CoverEveryToolThatTakesInput(t *testing.T) {
	for _, tool := range toolkind.Table {
		if tool.Input && !slices.ContainsFunc(waitkind.Table, func(row *waitkind.Row) bool { return row.Tool == tool.Kind }) {
			t.Errorf("waitkind.Table has no row for the tool kind %s", tool.Kind)
		}
	}
}

// An edit in a place that the protocol does not define must not approve the original call.
func TestApproval_RejectsMisplacedEdit(t *testing.T) {
	t.Parallel()
	f, edit := newWaitFixture(t, waitkind.Approval), object{"amount": 5}
	e := f.open(t, agentProtocols["AI SDK"], waitkind.Approval)
	e.part["input"] = edit
	e.wantRejected(decideAISDK(e, choice{action: waitkind.Approve}), "cannot edit a call")

	e = f.open(t, agentProtocols["AG-UI"], waitkind.Approval)
	e.wantRejected(decideAGUI(e, choice{action: waitkind.Approve, extra: object{"arguments": edit}}), "editedArgs")
	e.wantRejected(decideAGUI(e, choice{action: waitkind.Approve, extra: object{"Approved": false}}), "twice")
	e.wantRejected(e.agUI([]object{{"interruptId": e.id, "status": "resolved", "payload": object{"approved": true}, "editedArgs": edit}}).Raw, "unknown field")
	decideAGUI(e, choice{action: waitkind.Approve, extra: object{"editedArgs": edit}})
	if got := e.decision(); got == nil || string(got.Arguments) != `{"amount":5}` {
		t.Errorf("the edit was recorded as %+v", got)
	}
}
