package httpapi_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

// dropOrders makes the model call shop__drop once for each order in a message such as "drop 7 8". It hands a message that
// starts with "delegate" to the sub-agent helper.
func (s *fixture) dropOrders() {
	s.model.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
		last := request.Messages[len(request.Messages)-1]
		line, _, _ := strings.Cut(last.Content, "\n") // the list of writes may follow
		if task, found := strings.CutPrefix(line, "delegate "); found {
			return mcptest.Ask(mcptest.ModelCall{ID: "task", Name: "helper", Arguments: fmt.Sprintf(`{"task":%q}`, task)})
		}
		orders, found := strings.CutPrefix(line, "drop ")
		if !found {
			return mcptest.Say("done")
		}
		var calls []mcptest.ModelCall
		for order := range strings.FieldsSeq(orders) {
			calls = append(calls, mcptest.ModelCall{ID: fmt.Sprintf("c%.8s", order), Name: "shop__drop", Arguments: fmt.Sprintf(`{"order":%s}`, order)})
		}
		return mcptest.Ask(calls...)
	})
}

// deliver posts a message of ann, and returns the ID of the Run that receives it.
func (s *fixture) deliver(route string, message object) string {
	s.t.Helper()
	got := s.do("ann", "POST", route, message)
	if got.status/100 != 2 {
		s.t.Fatalf("%s: %d %s", route, got.status, got.Raw)
	}
	return got.Get("run_id").Str
}

// approveAll approves each waiting call of a Run with the seq that it had before the first, and waits for its end.
func (s *fixture) approveAll(id string) {
	s.t.Helper()
	run := s.awaitStatus("cho", id, "suspended")
	for _, wait := range run.Get("waits").Array() {
		decision := object{"call_id": wait.Get("call_id").Str, "seen": run.Get("seq").Int()}
		if got := s.do("cho", "POST", "/v1/runs/"+id+"/approve", decision); got.status != 200 {
			s.t.Fatalf("%d %s", got.status, got.Raw)
		}
	}
	s.awaitStatus("cho", id, "completed")
}

// checkBriefing compares the value at a path of a suspended Run, as the approver cho reads it.
func (s *fixture) checkBriefing(id, path, want string) {
	s.t.Helper()
	if got := s.awaitStatus("cho", id, "suspended").Get(path).Raw; got != want {
		s.t.Errorf("%s is %.500s, want %s", path, got, want)
	}
}

func TestBriefing_HasTheMessagesSinceTheCall(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	s.dropOrders()
	first := s.deliver("/v1/runs", object{"spec": "support", "input": "hello", "wait": true})
	route := "/v1/conversations/" + first + "/messages"
	id := s.deliver(route, object{"input": "drop 7", "wait": true})
	s.checkBriefing(id, "later_messages", "")

	s.deliver(route, object{"input": "steered", "mode": "steer"})
	s.deliver(route, object{"input": "queued", "attachments": []object{{"name": "a.txt", "data": "YQ=="}}})
	withdrawn := s.deliver(route, object{"input": "withdrawn"})
	s.do("ann", "POST", "/v1/runs/"+withdrawn+"/cancel", nil)
	s.checkBriefing(id, "later_messages.#.input", `["steered","queued"]`)
	s.checkBriefing(id, "later_messages.1.attachment_count", "1")
	for _, path := range []string{"/v1/runs", "/v1/conversations/" + first, "/v1/runs/" + id + "/records"} {
		if got := s.do("cho", "GET", path, nil); strings.Contains(got.Raw, "later_messages") {
			t.Errorf("%s has later messages", path)
		}
	}
	if got := s.do("bob", "GET", "/v1/runs/"+id, nil); got.status != 404 {
		t.Errorf("another user got %d %s", got.status, got.Raw)
	}

	branch := s.deliver("/v1/runs/"+first+"/follow-up", object{"input": strings.Repeat("é", 5000), "wait": true})
	s.checkBriefing(id, "later_messages.2.[input,truncated]", `["`+strings.Repeat("é", 1024)+`",true]`)
	s.do("ann", "DELETE", "/v1/runs/"+branch, nil)
	s.checkBriefing(id, "later_messages.#", "2")
}

func TestBriefing_OmitsMessagesThatTheModelHasRead(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	s.dropOrders()
	id := s.deliver("/v1/runs", object{"spec": "support", "input": "drop 7", "wait": true})
	s.deliver("/v1/conversations/"+id+"/messages", object{"input": "drop 8", "mode": "steer"})
	s.do("cho", "POST", "/v1/runs/"+id+"/deny", object{"wait": true})
	s.checkBriefing(id, "[waits.0.call_id,later_messages,earlier_writes]", `["c8"]`)
}

func TestBriefing_KeepsTheNewestMessages(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	s.dropOrders()
	id := s.deliver("/v1/runs", object{"spec": "support", "input": "drop 7", "wait": true})
	for i := range 65 { // the Run takes 32 steering messages, and the next ones start or steer queued Runs
		s.deliver("/v1/conversations/"+id+"/messages", object{"input": fmt.Sprint(i), "mode": "steer"})
	}
	s.checkBriefing(id, "[later_messages.#,later_messages.63.input,later_messages_omitted]", `[64,"64",true]`)
}

func TestBriefing_HasTheWritesOfAllBranches(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	s.dropOrders()
	first := s.deliver("/v1/runs", object{"spec": "support", "input": "drop 6"})
	s.approveAll(first)
	route := "/v1/conversations/" + first + "/messages"
	second := s.deliver(route, object{"input": "drop 7 8"})
	s.approveAll(second)

	id := s.deliver(route, object{"input": "drop 7 9", "replaces": second})
	s.checkBriefing(id, "earlier_writes.0", fmt.Sprintf(
		`{"tool":"shop__drop","run_id":%q,"arguments":"{\"order\":7}","outcome":"ok","times":1,"branch":true,"same_as":["c7"]}`, second))
	const orders = "earlier_writes.#.arguments.@fromstr.order"
	s.checkBriefing(id, orders, "[7,8,6]")
	s.checkBriefing(id, "earlier_writes.#.same_as", `[["c7"]]`)

	// The Run's stored history still has the deleted writes, and lacks those that are made while it waits.
	s.do("ann", "DELETE", "/v1/runs/"+second, nil)
	s.checkBriefing(id, orders, "[6]")
	s.do("cho", "POST", "/v1/runs/"+id+"/approve", object{"call_id": "c9", "wait": true})
	s.checkBriefing(id, orders, "[9,6]")
	s.approveAll(s.deliver("/v1/runs/"+first+"/follow-up", object{"input": "drop 7"}))
	s.checkBriefing(id, orders, "[7,9,6]")
}

func TestBriefing_MarksAMatchOfShortenedTexts(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	s.dropOrders()
	long := func(ending string) string { return `"` + strings.Repeat(`word\u0020`, 60) + ending + `"` }
	const short = `"<a\u0020b>"` // the list spells it differently, but keeps all of it
	first := s.deliver("/v1/runs", object{"spec": "support", "input": "drop " + long("yes") + " " + short})
	s.approveAll(first)
	id := s.deliver("/v1/conversations/"+first+"/messages", object{"input": "drop " + long("not") + " " + short})
	s.checkBriefing(id, "earlier_writes.#.[same_as.#,approximate]", "[[1],[1,true]]")
}

func TestBriefing_KeepsAnEqualWriteAmongMany(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	s.dropOrders()
	large := func(n int) string { return fmt.Sprintf("[%d%s]", n, strings.Repeat(",0", 750)) }
	first := s.deliver("/v1/runs", object{"spec": "support", "input": "drop " + large(1)})
	s.approveAll(first)
	route := "/v1/conversations/" + first + "/messages"
	for n := 2; n <= 4; n++ {
		s.approveAll(s.deliver(route, object{"input": "drop " + large(n)}))
	}
	id := s.deliver(route, object{"input": "drop " + large(1)})
	s.checkBriefing(id, "[earlier_writes.0.run_id,earlier_writes.0.same_as.#]", fmt.Sprintf("[%q,1]", first))
	s.checkBriefing(id, "earlier_writes.#.times", "[1,1,2]")
}

func TestBriefing_CountsTheCallsThatCannotBeCompared(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	s.dropOrders()
	input := "drop"
	for n := range 5 { // the list has space for two
		input += fmt.Sprintf(" [%d%s]", n, strings.Repeat(",0", 750))
	}
	first := s.deliver("/v1/runs", object{"spec": "support", "input": input})
	for _, wait := range s.awaitStatus("cho", first, "suspended").Get("waits").Array()[:4] {
		s.do("cho", "POST", "/v1/runs/"+first+"/approve", object{"call_id": wait.Get("call_id").Str, "wait": true})
	}
	// The Run's own calls were all compared, although two of them are only counted.
	s.checkBriefing(first, "earlier_writes.#.[times,uncompared]", "[[1],[1],[2]]")
	s.approveAll(first)

	id := s.deliver("/v1/conversations/"+first+"/messages", object{"input": input, "replaces": first})
	s.checkBriefing(id, "[earlier_writes.#.same_as.#,earlier_writes.#.uncompared]", "[[1,1],[3]]")
}

// publishLead publishes the agent lead, whose sub-agent helper has the shop's tools.
func (s *fixture) publishLead() {
	s.t.Helper()
	const definition = "name: lead\nmodel: gpt-5\nagents: [{name: helper, description: Helps., spec: {model: gpt-5, mcp_servers: [{name: shop, url: %q}]}}]"
	version, err := spec.Parse("lead", fmt.Appendf(nil, definition, s.server.URL()))
	if err == nil {
		_, err = s.runtime.Admin().PutSpec(s.t.Context(), "acme", version, "")
	}
	if err != nil {
		s.t.Fatal(err)
	}
}

func TestBriefing_CoversTheCallOfASubAgent(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	s.dropOrders()
	s.publishLead()
	first := s.deliver("/v1/runs", object{"spec": "lead", "input": "delegate drop 7"})
	s.approveAll(first)
	route := "/v1/conversations/" + first + "/messages"
	id := s.deliver(route, object{"input": "delegate drop 7", "wait": true})
	s.deliver(route, object{"input": "no"})
	const path = "[later_messages.0.input,earlier_writes.0.via,earlier_writes.0.same_as.0]"
	root := s.do("cho", "GET", "/v1/runs/"+id, nil)
	s.checkBriefing(id, path, `["no","helper",`+root.Get("waits.0.call_id").Raw+`]`)
	s.checkBriefing(root.Get("children.0.run_id").Str, path, `["no","helper","c7"]`)
}

func TestBriefing_ReportsThatTheWritesCannotBeRead(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	id, path := s.suspendedConversation()
	s.deliver(path+"/messages", object{"input": "no"})
	idle := idleAPI{t: t, store: s.store}
	runtime := idle.newRuntime(psych.Options{})
	bridge.Engine(runtime).Admission.HistoryLimit = 1
	idle.api = httpapi.New(httpapi.Options{Runtime: runtime, Access: callers})
	_, run := idle.do("GET", "/v1/runs/"+id, "")
	if got := run.Get("[waits.#,later_messages.0.input,earlier_writes_unavailable]").Raw; got != `[1,"no",true]` {
		t.Errorf("got %s", run.Raw)
	}
}

// damagedStore cannot read the records of one Run.
type damagedStore struct {
	journal.Store
	journal.Searcher

	unreadable string
}

func (s damagedStore) Read(ctx context.Context, id string, after int64) ([]journal.Record, error) {
	if id == s.unreadable {
		return nil, errors.New("the records are damaged")
	}
	return s.Store.Read(ctx, id, after)
}

// readThrough returns a Run as another node reads it from the given store.
func (s *fixture) readThrough(store journal.Store, id string) gjson.Result {
	idle := idleAPI{t: s.t, store: store}
	idle.api = httpapi.New(httpapi.Options{Runtime: idle.newRuntime(psych.Options{}), Access: callers})
	_, run := idle.do("GET", "/v1/runs/"+id, "")
	return run
}

func TestBriefing_ReportsThatAMessageCannotBeRead(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	id, path := s.suspendedConversation()
	s.deliver(path+"/messages", object{"input": "readable"})
	damaged := s.deliver(path+"/messages", object{"input": "damaged"})
	run := s.readThrough(damagedStore{s.store, s.store.(journal.Searcher), damaged}, id)
	if got := run.Get("[waits.#,later_messages.#.input,later_messages_unavailable]").Raw; got != `[1,["readable"],true]` {
		t.Errorf("got %s", run.Raw)
	}
}

// unlistingStore cannot list a conversation's Runs: it has no search, and ignores the request for them in a read's context.
type unlistingStore struct{ journal.Store }

func (s unlistingStore) Read(ctx context.Context, id string, after int64) ([]journal.Record, error) {
	return s.Store.Read(runlog.WithRoster(ctx, nil), id, after)
}

// Without a list of the conversation's Runs, as in a very long conversation, each write's Run must be looked up.
func TestBriefing_OmitsADeletedWriteWithoutSearch(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	s.dropOrders()
	first := s.deliver("/v1/runs", object{"spec": "support", "input": "drop 6"})
	s.approveAll(first)
	route := "/v1/conversations/" + first + "/messages"
	s.approveAll(s.deliver(route, object{"input": "drop 7"}))
	id := s.deliver(route, object{"input": "drop 8", "wait": true})
	s.do("ann", "DELETE", "/v1/runs/"+first, nil)
	run := s.readThrough(unlistingStore{s.store}, id)
	if got := run.Get("earlier_writes.#.arguments.@fromstr.order").Raw; got != "[7]" {
		t.Errorf("got %s", run.Raw)
	}
}

func TestBriefing_LetsTheCallsOfASubAgentBeApprovedTogether(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	s.dropOrders()
	s.publishLead()
	s.approveAll(s.deliver("/v1/runs", object{"spec": "lead", "input": "delegate drop 1 2 3 4 5", "wait": true}))
}
