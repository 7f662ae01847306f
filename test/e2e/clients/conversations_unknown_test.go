package clients_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// The model calls a page's picker twice. The user ignores the first call, and writes again.
func TestPicker_IsHeldOnlyByACustomRule(t *testing.T) {
	custom := []approval.Rule{{Name: "after-unknown", When: "tool.name in unknown", Then: journal.VerdictAsk}}
	inChat := func(n int, input string) (path, body string) {
		const format = `{"id":"t","tools":{"pick_date":{"description":"Picks."}},"message":{"id":"m%d","role":"user","parts":[{"type":"text","text":%q}]}}`
		return "/v1/specs/agent/ai-sdk", fmt.Sprintf(format, n, input)
	}
	asReadOnly := func(_ int, input string) (path, body string) {
		const format = `{"spec":"agent","thread":"t","wait":true,"input":%q,"tools":[{"name":"pick_date","description":"Picks.","read_only":true}]}`
		return "/v1/runs", fmt.Sprintf(format, input)
	}
	for name, test := range map[string]struct {
		rules   []approval.Rule
		request func(n int, input string) (path, body string)
		want    string
	}{
		"by default":  {nil, inChat, "client_tool"},
		"with a rule": {custom, inChat, "approval"},
		"read-only":   {custom, asReadOnly, "client_tool"},
	} {
		harness.Virtual(t, func(t testing.TB) {
			rules := approval.Rules{Selectors: []string{}, Custom: test.rules}
			runtime := harness.Start(t, psych.Options{Store: harness.NewStore(t), Model: psych.UseModel(harness.ScriptFollower{}), Approvals: rules})
			specs := map[string]spec.Version{"agent": harness.Agent(t, func(agent *spec.Spec) { agent.ClientTools = true })}
			api := httpapi.New(httpapi.Options{Runtime: runtime, Access: chatCallers, Specs: func() map[string]spec.Version { return specs }})
			var serving sync.WaitGroup
			serving.Go(func() { _ = runtime.Serve(t.Context()) })
			t.Cleanup(serving.Wait)
			do := func(method, path, body string) gjson.Result {
				request := httptest.NewRequestWithContext(t.Context(), method, path, strings.NewReader(body))
				request.Header = http.Header{"Authorization": {"Bearer ann"}, "Content-Type": {"application/json"}}
				response := httptest.NewRecorder()
				api.ServeHTTP(response, request)
				equal(t, name+": "+response.Body.String(), response.Code/100, 2)
				return gjson.Parse(response.Body.String())
			}
			var newest string
			for n := range 2 {
				path, body := test.request(n, harness.Script([]string{"client__pick_date {}"}))
				if n > 0 && path == "/v1/runs" { // a start would be queued behind the wait
					do("POST", "/v1/runs/"+newest+"/cancel", "{}")
				}
				do("POST", path, body)
				newest = do("GET", "/v1/runs", "").Get("runs.0.run_id").Str
			}
			equal(t, name, do("GET", "/v1/runs/"+newest, "").Get("waits.0.kind").Str, test.want)
		})
	}
}

func TestEdit_OfAnImportedMessageStartsABranch(t *testing.T) {
	f := newChatFixture(t)
	const format = `{"id":"t","messages":[%s]}`
	user := func(id, text string) string {
		return fmt.Sprintf(`{"id":%q,"role":"user","parts":[{"type":"text","text":%q}]}`, id, text)
	}
	first := f.do("ann", aiSDK, fmt.Sprintf(format, user("a", "old")+","+user("b", "hello")))
	f.do("ann", aiSDK, fmt.Sprintf(format, user(first.run+"-i1", "new")))
	_, read, _ := f.lastRequest()
	equal(t, "the history", read, "new")
}

// A page may copy a chat to a new thread. A message that steered a Run in the original then keeps its ID, but starts a Run.
func TestEdit_OfACopiedSteeringMessageStartsABranch(t *testing.T) {
	f := newChatFixture(t)
	const format = `{"id":%q,"messages":[{"id":%q,"role":"user","parts":[{"type":"text","text":%q}]}]}`
	original := f.do("ann", aiSDK, fmt.Sprintf(format, "t", "a", "hello"))
	f.do("ann", aiSDK, fmt.Sprintf(format, "copy", original.run+"-m5", "old"))
	f.do("ann", aiSDK, fmt.Sprintf(format, "copy", original.run+"-m5", "new"))
	_, read, _ := f.lastRequest()
	equal(t, "the history", read, "new")
}

// A call that another branch saw in flight is no longer unknown once it has returned.
func TestBranch_ForgetsACallInFlightThatReturns(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		w := newWalkWorld(t, harness.NewStore(t), walkQuiet)
		steps := parseWalk(t, "send chat; send single hang; follow single 1; deny; release; send single")
		equal(t, "the broken guarantees", fmt.Sprint(w.walk(steps)), "[]")
		var held []string
		for _, call := range w.calls {
			if call.wait != nil {
				held = append(held, call.order())
			}
		}
		equal(t, "the held calls", fmt.Sprint(held, len(w.calls)), "[m2a] 3")
	})
}

// Each walk loses the refund of m0a, and approves one later refund. Only the approval of an equal refund shows that the approver
// wants m0a to be sent again. The walk's checks must expect the hold of the last refund in the other cases, and only in those.
func TestWalk_HoldsARepeatUntilAnEqualCallIsApproved(t *testing.T) {
	t.Parallel()
	const loseAndApproveAnother = "send single hang; cancel; send single; approve; "
	for name, test := range map[string]struct {
		steps     string
		wantOrder string
		wantHeld  bool
	}{
		"a repeat after another order": {loseAndApproveAnother + "regenerate 1", "m0a", true},
		"a repeat after an amendment":  {"send single drop; amend; regenerate", "m0a", true},
		"a repeat after an equal call": {"send single drop; approve; regenerate", "m0a", false},
		"a repeat after both":          {loseAndApproveAnother + "regenerate 1; approve; regenerate", "m0a", false},
		"a third order":                {loseAndApproveAnother + "send single", "m4a", false},
		"a repeat beside waiting calls": {
			"send openai costly hang annotated; send openai sequence; approve-twice 1; regenerate 1", "m0a", true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				steps := parseWalk(t, test.steps)
				w := newOrderedWalkWorld(t, harness.NewStore(t), walkQuiet, steps[0].order, limitsFor(steps))
				equal(t, "the broken guarantees", fmt.Sprint(w.walk(steps)), "[]")
				last := *w.calls[len(w.calls)-1]
				equal(t, "the last order", last.order(), test.wantOrder)
				equal(t, "whether it is held", last.wait != nil, test.wantHeld)
				if last.wait == nil { // the checks must report it if the runtime ever holds this call
					last.wait = &journal.Suspended{Arguments: []byte(last.arguments)}
					last.held = last.started - 1
					equal(t, "whether the checks accept a hold", w.mayHaveOpenCall(&last), false)
				}
			})
		})
	}
}
