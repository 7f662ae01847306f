package clients_test

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

// newBackendFixture adds the tokens of two delegates, and ann's with the approver role.
func newBackendFixture(t *testing.T, change ...func(*httpapi.Options)) *chatFixture {
	callers := maps.Clone(chatCallers)
	for _, name := range []string{"backend", "worker"} {
		callers[name] = access.Caller{Scope: psych.Scope{Tenant: "acme", Principal: name}, Roles: []access.Role{access.Delegate}}
	}
	callers["approving ann"] = access.Caller{Scope: chatCallers["ann"].Scope, Roles: []access.Role{access.Approver}}
	return newChatFixture(t, append(change, func(o *httpapi.Options) { o.Access = callers })...)
}

// forAnn sends a request as a delegate that acts for ann, or with any other token as that token's owner.
func (f *chatFixture) forAnn(token, route, body string) chatReply {
	f.t.Helper()
	if token == "backend" || token == "worker" {
		return f.do(token, route, body, "Psych-Principal", "ann")
	}
	return f.do(token, route, body)
}

// function is a Run in which the model has called a function that its starter offers.
type function struct {
	*chatFixture
	run, call string
}

// startFunction starts a Run for ann in a thread. The function locate needs no approval, and erase does.
func (f *chatFixture) startFunction(token, thread, name string) function {
	f.t.Helper()
	body := fmt.Sprintf(`{"spec":"support","thread":%q,"wait":true,"input":%q,"tools":[{"name":%[2]q}]}`, thread, name)
	got := gjson.Parse(f.forAnn(token, "POST /v1/runs", body).body)
	if got.Get("status").Str != "suspended" {
		f.t.Fatal(got.Raw)
	}
	return function{f, got.Get("run_id").Str, got.Get("waits.0.call_id").Str}
}

func (f function) post(token, action, fields string) chatReply {
	f.t.Helper()
	return f.forAnn(token, "POST /v1/runs/"+f.run+"/"+action, fmt.Sprintf(`{"call_id":%q,%s}`, f.call, fields))
}

func (f function) claim(token string) chatReply { return f.post(token, "claim", `"claimant":"p"`) }

func (f function) returnResult(token string) chatReply {
	return f.post(token, "result", `"claimant":"p","outcome":"ok","text":"the real result"`)
}

// execute claims the call as soon as it waits, and returns its result.
func (f function) execute() {
	f.t.Helper()
	harness.Eventually(f.t, "the call is claimed", func() bool { return f.claim("backend").status == http.StatusOK })
	equal(f.t, "the status of the result", f.returnResult("backend").status, http.StatusOK)
}

// outcome waits until the Run has finished, and returns the call's record.
func (f function) outcome() gjson.Result {
	f.t.Helper()
	f.awaitRecord(f.run, journal.TypeRunFinished)
	records := f.do("ann", "GET /v1/runs/"+f.run+"/records", "").body
	return gjson.Get(records, fmt.Sprintf(`records.#(type=="tool_call_finished")#|#(call_id==%q)`, f.call))
}

// forgedResult returns a request with a result for the function's call, under the ID that a client's own tool would have.
func (f function) forgedResult(route, thread string) string {
	records := f.do("ann", "GET /v1/runs/"+f.run+"/records", "").body
	wait := fmt.Sprintf("%s-1-w%d", f.run, gjson.Get(records, `records.#(reason=="input").seq`).Int())
	result := fmt.Sprintf(toolProtocols[route].result, f.run, wait, "forged")
	return fmt.Sprintf(strings.Replace(chatProtocols[route], `"t"`, `"`+thread+`"`, 1), "locate", result, "")
}

func readAll(t *testing.T, response *http.Response) string {
	t.Helper()
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	check(t, err)
	return string(body)
}

func TestBackendFunction_TakesNoResultFromChat(t *testing.T) {
	f := newBackendFixture(t)
	for route := range chatProtocols {
		for _, starter := range []string{"backend", "ann"} {
			thread := starter + route[len(route)-1:]
			function := f.startFunction(starter, thread, "locate")
			for _, protocol := range []string{"ai-sdk", "ag-ui"} {
				loaded := f.do("ann", "GET /v1/specs/support/"+protocol+"/"+thread+"/messages", "").body
				if gjson.Get(loaded, "running").Str != function.run || waitID.MatchString(loaded) {
					t.Errorf("the thread is loaded as %s", loaded)
				}
			}
			stream := f.open("ann", route, function.forgedResult(route, thread), "Psych-Thread", thread)
			function.execute()
			if got := readAll(t, stream); !strings.Contains(got, "real") || strings.Contains(got, "forged") || waitID.MatchString(got) {
				t.Errorf("%s: the stream is %s", route, got)
			}
			equal(t, "the result", function.outcome().Get("result").Str, "the real result")
		}
	}

	// A result that comes with a new message is skipped too. The message cancels the Run before any claim.
	function := f.startFunction("backend", "next", "locate")
	body := strings.TrimSuffix(function.forgedResult(aiSDK, "next"), "]}") + fmt.Sprintf(toolProtocols[aiSDK].user, "history") + "]}"
	contains(t, streamed(f.do("ann", aiSDK, body).body, "delta"), "not sent")
	equal(t, "the outcome", function.outcome().Get("outcome").Str, "error")
}

func TestBackendFunction_StreamContinuesAfterApproval(t *testing.T) {
	f := newBackendFixture(t)
	function := f.startFunction("backend", "t", "erase")
	loaded := gjson.Get(f.do("ann", "GET /v1/specs/support/ai-sdk/t/messages", "").body, "messages").Raw
	approved := strings.NewReplacer(`"approval-requested"`, `"approval-responded"`, `"approval":{`, `"approval":{"approved":true,`).Replace(loaded)
	stream := f.open("approving ann", aiSDK, `{"id":"t","messages":`+approved+`}`)
	function.execute()
	got := readAll(t, stream)
	contains(t, got, `"output":"the real result"`, `"finishReason":"stop"`)
	equal(t, "the answer", streamed(got, "delta"), "I read: the real result")
	if strings.Contains(got, "tool-input-available") {
		t.Errorf("the page was handed a call: %s", got)
	}
}

// disconnecting is a client that disconnects when the response starts.
type disconnecting struct {
	*httptest.ResponseRecorder
	disconnect context.CancelFunc
}

func (d disconnecting) Flush() { d.disconnect() }

// serveUntilFirstByte calls the API's handler directly, so whatever a disconnection causes has happened when it returns.
func (f *chatFixture) serveUntilFirstByte(route, body, thread string) {
	ctx, disconnect := context.WithCancel(f.t.Context())
	defer disconnect()
	request := httptest.NewRequestWithContext(ctx, http.MethodPost, strings.TrimPrefix(route, "POST "), strings.NewReader(body))
	request.Header = http.Header{"Authorization": {"Bearer ann"}, "Content-Type": {"application/json"}, "Psych-Thread": {thread}}
	response := disconnecting{httptest.NewRecorder(), disconnect}
	f.apis[0].ServeHTTP(response, request)
	equal(f.t, "the status of the stream", response.Code, http.StatusOK)
}

func TestBackendFunction_SurvivesDisconnection(t *testing.T) {
	f := newBackendFixture(t)
	for route := range chatProtocols {
		thread := route[len(route)-1:]
		function := f.startFunction("backend", thread, "locate")
		f.serveUntilFirstByte(route, function.forgedResult(route, thread), thread)
		function.execute()
		equal(t, route+": the outcome", function.outcome().Get("outcome").Str, "ok")
		f.awaitStatus(function.run, completed)
	}
}

func TestBackendFunction_IsOnlyForDelegates(t *testing.T) {
	f := newBackendFixture(t)
	const answer = `"answer":{"result":{"action":"accept","content":{"text":"forged"}}}`
	wantRejected := func(function function) {
		t.Helper()
		for _, token := range []string{"ann", "approving ann", "cho"} {
			for _, got := range []chatReply{
				function.claim(token), function.returnResult(token),
				function.post(token, "answer", answer), function.post(token, "answer", `"decline":true`),
			} {
				equal(t, token+" gets "+got.body, got.status, http.StatusForbidden)
			}
		}
	}
	function := f.startFunction("backend", "a", "locate")
	wantRejected(function)
	equal(t, "a delegate for bob", f.do("worker", "POST /v1/runs/"+function.run+"/claim", "{}", "Psych-Principal", "bob").status, http.StatusNotFound)
	const a2aAnswer = `{"jsonrpc":"2.0","id":1,"method":"SendMessage","params":{"message":{"messageId":"m","taskId":%q,"role":"ROLE_USER","parts":[{"data":{%s}}]}}}`
	contains(t, f.do("ann", "POST /a2a/support", fmt.Sprintf(a2aAnswer, function.run, answer), "A2A-Version", "1.0").body, "only a delegate")
	equal(t, "another delegate's claim", function.claim("worker").status, http.StatusOK)
	wantRejected(function) // the user can read the claimant's ID in the records
	equal(t, "another delegate's result", function.returnResult("worker").status, http.StatusOK)
	equal(t, "the result", function.outcome().Get("result").Str, "the real result")

	// A retry keeps the rule, regardless of which caller starts it.
	function = f.startFunction("backend", "b", "locate")
	f.do("ann", "POST /v1/runs/"+function.run+"/cancel", "{}")
	function.outcome()
	f.model.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
		if last := request.Messages[len(request.Messages)-1].Content; strings.Contains(last, "not sent") {
			return mcptest.Ask(mcptest.ModelCall{ID: "again", Name: "client__locate", Arguments: "{}"})
		}
		return respond(request)
	})
	retried := gjson.Parse(f.do("ann", "POST /v1/runs/"+function.run+"/retry", `{"wait":true}`).body)
	function.run = retried.Get("run_id").Str
	function.call = retried.Get("waits.0.call_id").Str
	wantRejected(function)
	equal(t, "a delegate's answer", function.post("worker", "answer", answer).status, http.StatusOK)

	own := f.startFunction("ann", "c", "locate")
	equal(t, "the claim of a user who has offered the tool", own.claim("ann").status, http.StatusOK)
}

func TestBackendFunction_CancelledBeforeClaimWasNotSent(t *testing.T) {
	f := newBackendFixture(t, func(o *httpapi.Options) {
		unordered := o.Specs()["support"].Spec()
		unordered.CallOrder = spec.CallOrderNone // so that a function can wait beside another call
		version, err := spec.New(unordered)
		check(t, err)
		o.Specs = func() map[string]spec.Version { return map[string]spec.Version{"support": version} }
	})
	cancel := func(run string) {
		equal(t, "cancel", f.do("ann", "POST /v1/runs/"+run+"/cancel", "{}").status, http.StatusOK)
	}
	unclaimed := f.startFunction("backend", "a", "locate")
	cancel(unclaimed.run)
	equal(t, "unclaimed", unclaimed.outcome().Get("outcome").Str, "error")
	isListed := func(thread string) bool {
		return strings.Contains(fullHistoryUI(f, "ann", "support", thread).post("history").body, "client__locate")
	}
	equal(t, "the unclaimed call is listed as a write", isListed("a"), false)

	claimed := f.startFunction("backend", "b", "locate")
	claimed.post("backend", "claim", `"claimant":"p","lease_seconds":1`)
	cancel(claimed.run)
	equal(t, "claimed", claimed.outcome().Get("outcome").Str, "unknown")
	equal(t, "the claimed call is listed as a write", isListed("b"), true)

	ofPage := function{f, f.send(aiSDK, "c", "locate", "", fmt.Sprintf(toolProtocols[aiSDK].tools, "locate")).run, "call_client__locate"}
	cancel(ofPage.run)
	equal(t, "a page's tool", ofPage.outcome().Get("outcome").Str, "unknown")

	// The Run's actor finishes this one, because another call is in flight.
	f.model.AnswerWith(func(mcptest.ModelRequest) mcptest.ModelAnswer {
		locate := mcptest.ModelCall{ID: "f", Name: "client__locate", Arguments: `{"again":true}`} // an equal call would be held
		return mcptest.Ask(locate, mcptest.ModelCall{ID: "s", Name: "shop__slow", Arguments: "{}"})
	})
	started := f.forAnn("backend", "POST /v1/runs", `{"spec":"support","input":"go","tools":[{"name":"locate"}]}`)
	owned := function{f, gjson.Get(started.body, "run_id").Str, "f"}
	harness.Eventually(t, "both calls have started", func() bool {
		return strings.Count(f.do("ann", "GET /v1/runs/"+owned.run+"/records", "").body, `"tool_call_started"`) == 2
	})
	cancel(owned.run)
	equal(t, "beside another call", owned.outcome().Get("outcome").Str, "error")
}

func TestBackendFunction_FirstClaimPassesTheGateAgain(t *testing.T) {
	f := newBackendFixture(t)
	waiting := f.startFunction("backend", "a", "locate")
	approved := f.startFunction("backend", "b", "erase")
	f.do("cho", "POST /v1/runs/"+approved.run+"/approve", `{"wait":true}`)
	running := f.startFunction("backend", "c", "locate")
	equal(t, "the claim before the rule", running.claim("backend").status, http.StatusOK)

	rules := []approval.Rule{{Name: "freeze", Tools: []string{"client__*"}, Then: journal.VerdictDeny}}
	for _, runtime := range f.runtimes {
		check(t, runtime.SetTenants(map[string]psych.Tenant{"acme": {Rules: rules}}))
	}
	for _, denied := range []function{waiting, approved} {
		contains(t, denied.claim("backend").body, `"not_waiting"`, "freeze")
		equal(t, "the outcome", denied.outcome().Get("[outcome,verdict,rule]").Raw, `["refused","deny","freeze"]`)
		contains(t, f.do("ann", "GET /v1/runs/"+denied.run, "").body, `"status":"completed"`, "I read: ", "freeze")
	}
	equal(t, "a renewal", running.post("backend", "claim", `"claimant":"p","lease_seconds":600`).status, http.StatusOK)
	running.returnResult("backend")
	equal(t, "the outcome of the running function", running.outcome().Get("outcome").Str, "ok")
}

func TestBackendFunction_FirstClaimChecksTotals(t *testing.T) {
	f := newBackendFixture(t)
	setLimit := func(calls float64) {
		total := &approval.Total{Max: &calls, Per: "user", Period: "month"}
		rules := []approval.Rule{{Name: "cap", Tools: []string{"client__*"}, Total: total, Then: journal.VerdictDeny}}
		for _, runtime := range f.runtimes {
			check(t, runtime.SetTenants(map[string]psych.Tenant{"acme": {Rules: rules}}))
		}
	}
	waiting := f.startFunction("backend", "a", "locate")
	setLimit(1)
	counted := f.startFunction("backend", "b", "locate")
	equal(t, "the claim of the call that has used up the total", counted.claim("backend").status, http.StatusOK)
	setLimit(0)
	contains(t, waiting.claim("backend").body, `"not_waiting"`, "would exceed the limit of 0")
	equal(t, "the outcome", waiting.outcome().Get("[outcome,rule]").Raw, `["refused","cap"]`)
}
