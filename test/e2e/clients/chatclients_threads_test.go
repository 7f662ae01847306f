package clients_test

import (
	"fmt"
	"net/http"
	"reflect"
	"strings"
	"sync"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/core/writelist"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

func (f *chatFixture) readJSON(token, route, body string) gjson.Result {
	f.t.Helper()
	got := f.do(token, route, body)
	if got.status != http.StatusOK || !gjson.Valid(got.body) {
		f.t.Fatalf("%s: %d %s", route, got.status, got.body)
	}
	return gjson.Parse(got.body)
}

func sdkMessage(id, text string) string {
	return fmt.Sprintf(`{"id":%q,"role":"user","parts":[{"type":"text","text":%q}]}`, id, text)
}

func TestThreads_RestoredAISDKMessagesContinueTheThread(t *testing.T) {
	f := newChatFixture(t)
	const send, load = "POST /v1/specs/support/ai-sdk", "GET /v1/specs/support/ai-sdk/t/messages"
	post := func(messages string) chatReply { return f.do("cho", send, `{"id":"t","messages":`+messages+`}`) }
	imported := sdkMessage("0", "earlier") + `,{"id":"a","role":"assistant","parts":[{"type":"text","text":"Yes?"}]},`
	held := post(`[` + imported + `{"id":"1","role":"user","parts":[{"type":"text","text":"both"}]}]`)
	restored := f.readJSON("cho", load, "").Get("messages")
	if got := restored.Get("[#.role,3.parts.#.state]").Raw; got != `[["user","assistant","user","assistant"],["output-available","approval-requested"]]` {
		t.Fatalf("the thread has %s", restored.Raw)
	}
	if other := f.readJSON("ann", load, "").Raw; other != `{"messages":[]}`+"\n" && other != `{"messages":[]}` {
		t.Errorf("another user gets %s", other)
	}
	approved := strings.NewReplacer(`"approval":{`, `"approval":{"approved":true,`, "approval-requested", "approval-responded").Replace(restored.Raw)
	if got := post(approved); got.run != held.run || !strings.Contains(got.body, "dropped") {
		t.Fatalf("the approval got %s", got.body)
	}
	with := func(message string) string {
		return strings.TrimSuffix(f.readJSON("cho", load, "").Get("messages").Raw, "]") + "," + message + "]"
	}
	attached := post(with(`{"id":"2","role":"user","parts":[{"type":"file","filename":"a.txt","mediaType":"text/plain","url":"data:text/plain;charset=utf-8;base64,aGk="}]}`))
	restored = f.readJSON("cho", load, "").Get("messages")
	if got := restored.Get("4.parts.#.url").Raw; got != `["data:text/plain;base64,aGk="]` {
		t.Errorf("the attachment is %s", restored.Get("4").Raw)
	}
	if again := post(restored.Get("[0,1,2,3,4]").Raw); again.run != attached.run {
		t.Errorf("repeating a restored message started %s", again.run)
	}
	edited := strings.Replace(restored.Get("[0,1,2]").Raw, `"both"`, `"history"`, 1)
	post(edited)
	dropped := writelist.Text([]model.Write{{Tool: "shop__drop", Arguments: "{}", Outcome: "ok", Times: 1}}, writelist.MaxBytes)
	want := []any{"earlier", "Yes?", "history", "earlier|Yes?|" + dropped + "|history"}
	if got := f.readJSON("cho", load, "").Get("messages.#.parts.#.text|@flatten"); !reflect.DeepEqual(got.Value(), want) {
		t.Errorf("after an edit, the thread has %s", got.Raw)
	}
	f.wantRuns(3)
}

func TestThreads_RestoredAGUIInterruptIsResolved(t *testing.T) {
	f := newChatFixture(t)
	const send, load = "POST /v1/specs/support/ag-ui", "GET /v1/specs/support/ag-ui/t/messages"
	f.do("cho", send, `{"threadId":"t","runId":"1","messages":[{"id":"1","role":"user","content":"both"}]}`)
	restored := f.readJSON("cho", load, "")
	if got := restored.Get("[messages.#.role,interrupts.#.reason]").Raw; got != `[["user","assistant","tool"],["tool_call"]]` {
		t.Fatalf("the thread has %s", restored.Raw)
	}
	f.do("cho", send, fmt.Sprintf(`{"threadId":"t","runId":"2","messages":%s,"resume":[{"interruptId":%s,"status":"resolved","payload":{"approved":true}}]}`,
		restored.Get("messages").Raw, restored.Get("interrupts.0.id").Raw))
	if got := f.readJSON("cho", load, "").Get("[messages.#.content,interrupts]").Raw; got != `[["both","a teapot","dropped","I read: dropped"],[]]` {
		t.Errorf("the thread has %s", got)
	}
	f.wantRuns(1)
}

func TestThreads_AreListedTitledAndDeleted(t *testing.T) {
	f := newChatFixture(t)
	post := func(token, thread string) string {
		return f.do(token, "POST /v1/specs/support/ai-sdk", `{"id":"`+thread+`","messages":[`+sdkMessage("1", "hello")+`]}`).run
	}
	id := post("ann", "t")
	post("ann", "other")
	post("bob", "t")
	path := "/v1/conversations/" + id
	last := f.readJSON("ann", "POST "+path+"/messages", `{"input":"more","wait":true}`).Get("run_id").Str
	f.readJSON("ann", "PUT "+path+"/title", `{"title":"First"}`)
	f.readJSON("ann", "PUT "+path+"/title", `{"title":"Second"}`)
	for query, want := range map[string]string{"": `[["t","Second"],["other"]]`, "?thread=t": `[["t","Second"]]`, "?thread=t&spec=plain": `[]`, "?thread=none": `[]`} {
		if got := f.readJSON("ann", "GET /v1/conversations"+query, "").Get("conversations.#.[thread,title]").Raw; got != want {
			t.Errorf("%q lists %s, want %s", query, got, want)
		}
	}
	if got := f.readJSON("cho", "GET /v1/conversations?thread=t", "").Get("conversations.#").Int(); got != 2 {
		t.Errorf("an approver finds %d conversations", got)
	}
	for _, body := range []string{`{}`, `{"title":"a\nb"}`, `{"title":"` + strings.Repeat("x", 201) + `"}`} {
		if got := f.do("ann", "PUT "+path+"/title", body); got.status != http.StatusBadRequest {
			t.Errorf("%s: %d", body, got.status)
		}
	}

	// A title lasts as long as any Run of its conversation, however the last one is deleted.
	title := func() string { return f.readJSON("ann", "GET "+path, "").Get("title").Str }
	if f.readJSON("ann", "DELETE /v1/runs/"+id, ""); title() != "Second" {
		t.Error("deleting the first Run deleted the title")
	}
	f.readJSON("ann", "DELETE /v1/runs/"+last, "")
	if post("ann", "t"); title() != "" {
		t.Error("the title outlived its conversation")
	}
	f.readJSON("ann", "POST "+path+"/messages", `{"input":"more","wait":true}`)
	f.readJSON("ann", "DELETE "+path, "")
	f.wantRuns(2)
}

func TestThreads_ResumeFindsARunThatHasFinishedSince(t *testing.T) {
	f := newChatFixture(t)
	response := f.open("ann", "POST /v1/specs/support/ai-sdk", `{"id":"t","messages":[`+sdkMessage("1", "slow")+`]}`, "Psych-Disconnect", "continue")
	response.Body.Close()
	id := response.Header.Get("Psych-Run")
	f.awaitRecord(id, journal.TypeToolCallStarted)
	if got := f.readJSON("ann", "GET /v1/specs/support/ai-sdk/t/messages", ""); got.Get("running").Str != id || got.Get("messages.#").Int() != 1 {
		t.Errorf("the thread has %s", got.Raw)
	}
	f.release <- struct{}{}
	f.awaitStatus(id, journal.Status(journal.StateCompleted))
	for token, want := range map[string]bool{"ann": true, "bob": false} {
		if got := f.do(token, "GET /v1/specs/support/ai-sdk/t/stream", "", "Psych-Run", id); strings.Contains(got.body, "finished") != want {
			t.Errorf("%s got %d %s", token, got.status, got.body)
		}
	}
}

func TestIsolation_CancellingAThreadSparesThoseOfOthers(t *testing.T) {
	f := newChatFixture(t)
	id := f.do("ann", "POST /v1/specs/support/ai-sdk", `{"id":"t","messages":[`+sdkMessage("1", "delegate")+`]}`).run
	f.awaitStatus(id, journal.StatusSuspended)
	const cancel = "POST /v1/specs/support/threads/t/cancel"
	for _, token := range []string{"bob", "cho", "eve"} {
		equal(t, "the response to "+token, strings.TrimSpace(f.do(token, cancel, "").body), "{}")
		equal(t, "the status after "+token, f.readJSON("ann", "GET /v1/runs/"+id, "").Get("status").Str, string(journal.StatusSuspended))
	}
	f.do("ann", cancel, "")
	f.awaitStatus(id, journal.Status(journal.StateAborted))
}

func TestThreads_DeletionIsRefusedWholeUntilEveryRunHasFinished(t *testing.T) {
	f := newChatFixture(t)
	id := f.do("ann", "POST /v1/specs/support/ai-sdk", `{"id":"t","messages":[`+sdkMessage("1", "hello")+`]}`).run
	path := "/v1/conversations/" + id
	f.readJSON("ann", "PUT "+path+"/title", `{"title":"42"}`)
	send := func(input string) string {
		return gjson.Get(f.do("ann", "POST "+path+"/messages", `{"input":"`+input+`"}`).body, "run_id").Str
	}
	refused := func(runs int) {
		t.Helper()
		if got := f.do("ann", "DELETE "+path, ""); got.status != http.StatusConflict || gjson.Get(got.body, "error.code").Str != "run_unfinished" {
			t.Fatalf("the deletion got %d %s", got.status, got.body)
		}
		f.wantRuns(runs)
	}
	parent := send("delegate") // its sub-agent waits for an approval
	f.awaitStatus(parent, journal.StatusSuspended)
	refused(2)
	queued := send("slow")
	refused(3)
	f.do("ann", "POST /v1/runs/"+parent+"/cancel", "")
	f.awaitRecord(queued, journal.TypeToolCallStarted)
	refused(3)
	f.release <- struct{}{}
	f.awaitStatus(queued, journal.Status(journal.StateCompleted))
	for token, want := range map[string]int{"bob": http.StatusNotFound, "eve": http.StatusNotFound, "cho": http.StatusForbidden} {
		if got := f.do(token, "DELETE "+path, ""); got.status != want {
			t.Errorf("%s got %d %s", token, got.status, got.body)
		}
	}
	if got := f.readJSON("ann", "GET "+path, "").Get("title").Raw; got != `"42"` {
		t.Errorf("the title is %s", got)
	}
	f.readJSON("ann", "DELETE "+path, "")
	if left, err := f.runs.Search(t.Context(), journal.Filter{}); len(left) > 0 || err != nil {
		t.Errorf("these Runs remain: %v, %v", left, err)
	}
}

func TestThreads_TitleIsNeverAbsentWhileItIsReplaced(t *testing.T) {
	f := newChatFixture(t)
	path := "/v1/conversations/" + f.do("ann", "POST /v1/specs/support/ai-sdk", `{"id":"t","messages":[`+sdkMessage("1", "hello")+`]}`).run
	f.readJSON("ann", "PUT "+path+"/title", `{"title":"First"}`)
	var renaming sync.WaitGroup
	defer renaming.Wait()
	renaming.Go(func() {
		for range 30 {
			f.do("ann", "PUT "+path+"/title", `{"title":"Second"}`)
		}
	})
	for range 30 {
		if f.readJSON("ann", "GET "+path, "").Get("title").Str == "" {
			t.Fatal("the title is absent")
		}
	}
}
