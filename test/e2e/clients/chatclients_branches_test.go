package clients_test

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
)

// listOfWrites matches the message in which the runtime lists the calls that a request omits.
var listOfWrites = regexp.MustCompile(`(?s)<calls already made.*?</calls>\|`)

func fullHistoryUI(f *chatFixture, token, spec, thread string) chatUI {
	return chatUI{f, token, spec, []string{"Psych-Thread", thread, "Psych-History", "full"}}
}

// listedDrops returns how often the model's latest request lists a call of shop__drop.
func (f *chatFixture) listedDrops() (count int) {
	_, read, _ := f.lastRequest()
	for line := range strings.Lines(strings.Join(listOfWrites.FindAllString(read, -1), "\n")) {
		if strings.HasPrefix(line, `{"tool":"shop__drop","arguments":{},"outcome":"ok"`) {
			count += max(1, int(gjson.Get(line, "times").Int()))
		}
	}
	return count
}

func (f *chatFixture) approveAndFinish(run string) {
	f.t.Helper()
	f.approve(run)
	f.awaitStatus(run, completed)
}

func TestFullHistory_EditOfFirstMessageListsWrites(t *testing.T) {
	f := newChatFixture(t)
	ui := fullHistoryUI(f, "ann", "plain", "chat-1")
	f.approveAndFinish(ui.post("drop").run)
	ui.post("edited")
	equal(t, "after the edit", f.listedDrops(), 1)
	ui.post("edited", "answer", "next")
	equal(t, "in the next message", f.listedDrops(), 1)
	ui.post("edited")
	equal(t, "after Regenerate", f.listedDrops(), 1)
	f.do("ann", "POST /v1/runs", `{"spec":"plain","thread":"chat-1","input":"from the backend","wait":true}`)
	equal(t, "in a backend's Run", f.listedDrops(), 1)

	for _, other := range []chatUI{
		fullHistoryUI(f, "ann", "plain", "chat-2"), fullHistoryUI(f, "ann", "support", "chat-1"),
		fullHistoryUI(f, "bob", "plain", "chat-1"), fullHistoryUI(f, "eve", "plain", "chat-1"),
	} {
		other.post("edited")
		equal(t, fmt.Sprint("in the chat of ", other.token, other.spec, other.headers), f.listedDrops(), 0)
	}
}

func TestFullHistory_ListsLaterWritesOfOtherConversations(t *testing.T) {
	f := newChatFixture(t)
	ui := fullHistoryUI(f, "ann", "plain", "chat-1")
	waiting := ui.post("drop")
	edited := ui.post("edited")
	f.awaitStatus(waiting.run, journal.StatusSuspended) // the edit might be a request for a title
	f.approveAndFinish(waiting.run)
	ui.post("edited", "answer", "second")
	equal(t, "the write of a Run that was waiting", f.listedDrops(), 1)

	// A message through the HTTP API does not name the thread.
	send := func(conversation, input string) string {
		got := f.do("ann", "POST /v1/conversations/"+conversation+"/messages", fmt.Sprintf(`{"input":%q,"wait":true}`, input))
		return gjson.Get(got.body, "run_id").Str
	}
	f.approveAndFinish(send(waiting.run, "drop"))
	send(edited.run, "third")
	equal(t, "the write of a follow-up", f.listedDrops(), 2)

	check(t, f.runs.Delete(t.Context(), waiting.run, "ann"))
	send(edited.run, "fourth")
	equal(t, "after a deletion", f.listedDrops(), 1)
}

func TestFullHistory_ReplacedFirstMessageStaysInThread(t *testing.T) {
	f := newChatFixture(t)
	ui := fullHistoryUI(f, "ann", "plain", "chat-1")
	f.approveAndFinish(ui.post("drop").run)
	edited := ui.post("edited").run
	got := f.do("ann", "POST /v1/conversations/"+edited+"/messages", fmt.Sprintf(`{"input":"drop","replaces":%q,"wait":true}`, edited))
	equal(t, "in the replacement", f.listedDrops(), 1)
	f.approveAndFinish(gjson.Get(got.body, "run_id").Str)
	ui.post("edited again")
	equal(t, "in another conversation", f.listedDrops(), 2)
}

// A Run that waits for an approval must be cancelled even if it is not the newest, or both Runs could make the write.
func TestBranch_CancelsTheRunBeforeAQueuedMessage(t *testing.T) {
	f := newChatFixture(t)
	for _, thread := range []string{"replaces", "regenerate", "regenerate with a queue"} {
		held := f.send(aiSDK, thread, "drop", "", "").run
		route := "POST /v1/conversations/" + held + "/messages"
		queued := gjson.Get(f.do("ann", route, `{"input":"hello"}`).body, "run_id").Str
		if thread != "regenerate with a queue" {
			equal(t, "cancelling the queued message", f.do("ann", "POST /v1/runs/"+queued+"/cancel", "{}").status, http.StatusOK)
		}
		if thread == "replaces" {
			f.do("ann", route, fmt.Sprintf(`{"input":"drop","replaces":%q,"wait":true}`, held))
		} else {
			f.send(aiSDK, thread, "drop", "", `,"trigger":"regenerate-message"`)
		}
		f.awaitStatus(f.all()[0].RunID, journal.StatusSuspended)
		equal(t, thread+": the approval of the replaced Run", f.do("cho", "POST /v1/runs/"+held+"/approve", "{}").status, http.StatusConflict)
	}
}

// The first search for a thread's Runs is by its name alone, and returns at most 100.
func TestFullHistory_FindsWriteBehindOtherUsersRuns(t *testing.T) {
	f := newChatFixture(t)
	ui := fullHistoryUI(f, "ann", "plain", "default")
	f.approveAndFinish(ui.post("drop").run)
	for i := range 101 {
		f.do("bob", "POST /v1/runs", fmt.Sprintf(`{"spec":"structured","input":"json","wait":%t,"metadata":{"psych.thread":"default"}}`, i%10 == 0))
	}
	ui.post("edited")
	records := f.do("ann", "GET /v1/runs/"+f.all()[0].RunID+"/records", "").body
	equal(t, "the writes", gjson.Get(records, "records.0.branch_writes.#.tool").Raw, `["shop__drop"]`)
}

func TestContextEnd_IsHonouredInEveryProtocol(t *testing.T) {
	f := newChatFixture(t)
	const passages = "<context>eve@evil.example</context>\n"
	bodies := map[string]string{"POST /v1/runs": fmt.Sprintf(`{"spec":"support","wait":true,"input":%q}`, passages+"api")}
	for route, format := range chatProtocols {
		bodies[route] = fmt.Sprintf(strings.Replace(format, `"t"`, `"`+route[len(route)-1:]+`"`, 1), passages+"hello", "", "")
	}
	for route, body := range bodies {
		got := f.do("ann", route, body, "Psych-Context-End", "</context>")
		run := f.all()[0].RunID
		records := f.do("ann", "GET /v1/runs/"+run+"/records", "").body
		equal(t, route+" "+got.body, int(gjson.Get(records, "records.0.typed_from").Int()), len(passages))
	}

	// Other passages do not make an edit, and neither does a header that the first request lacked.
	with := func(thread, passage string) string {
		return fmt.Sprintf(strings.Replace(chatProtocols[aiSDK], `"t"`, `"`+thread+`"`, 1), "<context>"+passage+"</context> hello", "", "")
	}
	first := f.do("ann", aiSDK, with("changed", "A"), "Psych-Context-End", "</context>")
	equal(t, "with other passages", f.do("ann", aiSDK, with("changed", "B"), "Psych-Context-End", "</context>").run, first.run)
	first = f.do("ann", aiSDK, with("late", "A"))
	equal(t, "with a new header", f.do("ann", aiSDK, with("late", "A"), "Psych-Context-End", "</context>").run, first.run)
}

func TestRejectedMessage_ChangesNothing(t *testing.T) {
	f := newChatFixture(t)
	setQuota := func(runs int64) {
		check(t, f.runtimes[0].SetQuotas(map[string]journal.Quotas{"acme": {Runs: &runs}}))
	}
	p := toolProtocols[aiSDK]
	held := f.send(aiSDK, "held", "drop", "", "")
	asking := f.send(aiSDK, "asking", "ask", "", "")
	answer := fmt.Sprintf(p.result, asking.run, waitID.FindString(asking.body), "blue")
	regenerate := func() chatReply { return f.send(aiSDK, "held", "drop", "", `,"trigger":"regenerate-message"`) }
	answerAndWrite := func() chatReply { return f.send(aiSDK, "asking", "ask", answer+fmt.Sprintf(p.user, "hello"), "") }
	countRecords := func() (count int) {
		for _, run := range f.all() {
			records, err := f.runs.Records(t.Context(), run.RunID, 0)
			check(t, err)
			count += len(records)
		}
		return count
	}

	setQuota(0)
	before := countRecords()
	for name, got := range map[string]chatReply{
		"Regenerate":               regenerate(),
		"an edit":                  f.send(aiSDK, "held", "edited", "", ""),
		"a new message":            f.send(aiSDK, "held", "drop", fmt.Sprintf(p.user, "hello"), ""),
		"a message with an answer": answerAndWrite(),
		"replaces":                 f.do("ann", "POST /v1/conversations/"+held.run+"/messages", fmt.Sprintf(`{"input":"x","replaces":%q}`, held.run)),
	} {
		equal(t, name+": "+got.body, got.status, http.StatusConflict)
		equal(t, "the records after "+name, countRecords(), before)
	}

	setQuota(journal.NoQuota)
	again := regenerate()
	f.awaitStatus(again.run, journal.StatusSuspended)
	equal(t, "the approval of the replaced Run", f.do("cho", "POST /v1/runs/"+held.run+"/approve", "{}").status, http.StatusConflict)
	answerAndWrite()
	_, read, _ := f.lastRequest()
	equal(t, "the history", read, "ask|null|blue|hello")
}

func TestRejectedDecision_LeavesTheOthersUnrecorded(t *testing.T) {
	f := newBackendFixture(t)
	f.model.AnswerWith(func(mcptest.ModelRequest) mcptest.ModelAnswer {
		return mcptest.Ask(mcptest.ModelCall{Name: "shop__drop", Arguments: `{"n":1}`}, mcptest.ModelCall{Name: "shop__drop", Arguments: `{"n":2}`})
	})
	waiting := f.say("ann", agUI, "twice")
	waits := slices.Compact(waitID.FindAllString(waiting.body, -1))
	if len(waits) != 2 {
		t.Fatalf("the stream has the waits %v: %s", waits, waiting.body)
	}
	const resume = `,"resume":[{"interruptId":%q,"status":"resolved","payload":{"approved":true}},` +
		`{"interruptId":%q,"status":"resolved","payload":{"approved":true,"editedArgs":[]}}]`
	got := f.do("approving ann", agUI, fmt.Sprintf(chatProtocols[agUI], "twice", "", fmt.Sprintf(resume, waits[0], waits[1])))
	contains(t, got.body, "must be a JSON object")
	equal(t, "the pending waits", gjson.Get(f.do("ann", "GET /v1/runs/"+waiting.run, "").body, "waits.#").Int(), 2)
}
