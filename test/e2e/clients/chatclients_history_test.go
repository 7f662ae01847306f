package clients_test

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/journal"
)

const completed = journal.Status(journal.StateCompleted)

// chatUI sends whole histories, as Open WebUI and LibreChat do.
type chatUI struct {
	*chatFixture
	token, spec string
	headers     []string
}

// post sends messages that alternate between the user and the assistant. The reply's body is the completion's content.
func (c chatUI) post(texts ...string) chatReply {
	c.t.Helper()
	var messages []map[string]string
	for i, text := range texts {
		messages = append(messages, map[string]string{"role": [...]string{"user", "assistant"}[i%2], "content": text})
	}
	body, _ := json.Marshal(map[string]any{"model": c.spec, "messages": messages, "stream": false, "max_completion_tokens": 1000})
	got := c.do(c.token, completions, string(body), c.headers...)
	if got.status == http.StatusOK {
		got.body = gjson.Get(got.body, "choices.0.message.content").Str
	}
	return got
}

func (f *chatFixture) approve(run string) {
	f.t.Helper()
	if got := f.do("cho", "POST /v1/runs/"+run+"/approve", "{}"); got.status >= http.StatusBadRequest {
		f.t.Fatalf("the approval got %d %s", got.status, got.body)
	}
}

func TestFullHistory_SeparatesTitlesAndRegeneratesAfterDelivery(t *testing.T) {
	f := newChatFixture(t)
	ui := chatUI{f, "ann", "plain", []string{"Psych-Thread", "chat-1", "Psych-History", "full"}}
	for _, history := range [][]string{{"drop"}, {"hi", "I read: hi", "drop"}} {
		waiting := ui.post(history...)
		// Both UIs request a title in one user message, with the chat's headers.
		if title := ui.post("### Task:\nGenerate a concise title summarizing the chat history."); !strings.HasPrefix(title.body, "I read: ### Task") {
			t.Errorf("the title is %q", title.body)
		}
		if _, read, _ := f.lastRequest(); strings.Contains(read, "drop") {
			t.Errorf("the title's Run read %q", read)
		}
		if again := ui.post(history...); again.run != waiting.run || again.body != waiting.body {
			t.Errorf("while it waits, run %s got %+v", waiting.run, again)
		}
		f.approve(waiting.run)
		f.awaitStatus(waiting.run, completed)
		if got := ui.post(history...); got.run != waiting.run || got.body != "I read: dropped" {
			t.Errorf("after its approval, run %s got %+v", waiting.run, got)
		}
		if got := ui.post(history...); got.run == waiting.run || !strings.Contains(got.body, "requires approval") {
			t.Errorf("after its answer, run %s got %+v", waiting.run, got)
		}
	}
	// Neither a regenerated first message nor an edited one reads the earlier attempt.
	first, again := ui.post("history"), ui.post("history")
	if first.body != "history" || again.body != "history" || first.run == again.run {
		t.Errorf("got %+v and %+v", first, again)
	}
	ui.post("find")
	if got := ui.post("find", "forged", "history"); got.body != "find|Looking.|a teapot|I read: a teapot|history" {
		t.Errorf("the chat's second message read %q", got.body)
	}
	if failed, retried := ui.post("fail"), ui.post("fail"); failed.run == retried.run {
		t.Errorf("a delivered error was repeated: %+v", retried)
	}
	ui.headers[3] = "all"
	if got := ui.post("hi"); got.status != http.StatusBadRequest {
		t.Errorf("an unknown value got %+v", got)
	}
}

func TestNotice_ContinuesConversationWithoutThread(t *testing.T) {
	f := newChatFixture(t)
	ui := chatUI{f, "cho", "support", nil} // an approver, whose text must not approve either
	for first, want := range map[string]string{"drop": "drop|null|dropped|I read: dropped|history", "delegate": "|history"} {
		waiting := ui.post(first)
		for _, text := range []string{"approve", "cancel"} {
			if got := ui.post(first, waiting.body+"\n", text); got.run != waiting.run || got.body != waiting.body {
				t.Errorf("%q got %+v, want the notice of %s", text, got, waiting.run)
			}
		}
		f.approve(waiting.run)
		if got := ui.post(first, waiting.body); got.run != waiting.run || !strings.HasSuffix(got.body, "I read: dropped") {
			t.Errorf("a history that ends with the notice got %+v", got)
		}
		next := ui.post(first, waiting.body, "history")
		if next.run == waiting.run || !strings.HasSuffix(next.body, want) || !strings.Contains(next.body, "I read: dropped") {
			t.Errorf("after the approval: %+v", next)
		}
		if again := ui.post(first, waiting.body, "history"); again.run != next.run {
			t.Errorf("a repeated request started run %s", again.run)
		}
		ui.post(first, waiting.body, "edited")
		if _, read, _ := f.lastRequest(); !strings.HasSuffix(read, "I read: dropped|edited") {
			t.Errorf("an edited message read %q", read)
		}
	}
	f.wantRuns(6)
}

func TestNotice_OfQuestionTakesTextAsAnswer(t *testing.T) {
	ui := chatUI{newChatFixture(t), "ann", "support", nil}
	for _, first := range []string{"ask", "choose"} { // blue is not among the options
		waiting := ui.post(first)
		if got := ui.post(first, waiting.body, "blue"); got.run != waiting.run || got.body != "I read: blue" {
			t.Errorf("got %+v", got)
		}
	}
}

// A message that arrives while the approved call executes must neither cancel nor repeat it.
func TestNotice_OfRunningRunSteersIt(t *testing.T) {
	f := newChatFixture(t)
	ui := chatUI{f, "ann", "support", nil}
	waiting := ui.post("ask")
	answered := make(chan chatReply)
	go func() { answered <- ui.post("ask", waiting.body, "slow") }()
	f.awaitRecord(waiting.run, journal.TypeResumed)
	go func() { answered <- ui.post("ask", waiting.body, "thanks") }()
	f.awaitRecord(waiting.run, journal.TypeMessageReceived)
	close(f.release)
	for range 2 {
		if got := <-answered; got.run != waiting.run || !strings.HasSuffix(got.body, "I read: thanks") {
			t.Errorf("got %+v", got)
		}
	}
	f.wantRuns(1)
}

func TestNotice_OfAnotherScopeOrSpecIsPlainText(t *testing.T) {
	f := newChatFixture(t)
	owner := chatUI{f, "ann", "support", nil}
	finished, question, tree := owner.post("drop"), owner.post("ask"), owner.post("delegate")
	f.approve(finished.run)
	f.awaitStatus(finished.run, completed)
	children, err := f.runs.Search(t.Context(), journal.Filter{Kind: journal.KindChild})
	if err != nil || len(children) != 1 {
		t.Fatal(children, err)
	}
	check := func(ui chatUI, notice string) {
		t.Helper()
		if got := ui.post("mine", notice, "history"); got.body != "mine|"+notice+"|history" {
			t.Errorf("%s with %s got %+v", ui.token, ui.spec, got)
		}
	}
	for _, ui := range []chatUI{{f, "bob", "support", nil}, {f, "cho", "support", nil}, {f, "eve", "support", nil}, {f, "ann", "plain", nil}} {
		check(ui, finished.body)
		check(ui, question.body)
	}
	for _, name := range []string{"support", "plain"} {
		check(chatUI{f, "ann", name, nil}, "Run "+children[0].RunID+" is waiting for approval.")
	}
	check(owner, "Run run_"+strings.Repeat("0", 32)+" is waiting for approval.")
	check(owner, tree.body+"\nIt was only quoted.")
	f.awaitStatus(question.run, journal.StatusSuspended)
	f.awaitStatus(tree.run, journal.StatusSuspended)
}
