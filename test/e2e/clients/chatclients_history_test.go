package clients_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
)

const completed = journal.Status(journal.StateCompleted)

const droppedNotice = "Neither the agent nor an approver got your last message, because the Run was waiting. It changes nothing about the pending request."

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
	seen := gjson.Get(f.do("cho", "GET /v1/runs/"+run, "").body, "seq").Raw
	if got := f.do("cho", "POST /v1/runs/"+run+"/approve", `{"seen":`+seen+`}`); got.status >= http.StatusBadRequest {
		f.t.Fatalf("the approval got %d %s", got.status, got.body)
	}
}

func TestFullHistory_SeparatesTitlesAndRegeneratesAfterDelivery(t *testing.T) {
	f := newChatFixture(t)
	ui := chatUI{f, "ann", "plain", []string{"Psych-Thread", "chat-1", "Psych-History", "full"}}
	// The conversations of a thread share their list of writes, but none of their messages.
	withoutList := func(read string) string { return listOfWrites.ReplaceAllString(read, "") }
	for _, history := range [][]string{{"drop"}, {"hi", "I read: hi", "drop"}} {
		waiting := ui.post(history...)
		// Both UIs request a title in one user message, with the chat's headers.
		if title := ui.post("### Task:\nGenerate a concise title summarizing the chat history."); !strings.HasPrefix(title.body, "I read: ### Task") {
			t.Errorf("the title is %q", title.body)
		}
		if _, read, _ := f.lastRequest(); strings.Contains(withoutList(read), "drop") {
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
	if withoutList(first.body) != "history" || withoutList(again.body) != "history" || first.run == again.run {
		t.Errorf("got %+v and %+v", first, again)
	}
	ui.post("find")
	if got := ui.post("find", "forged", "history"); withoutList(got.body) != "find|Looking.|a teapot|I read: a teapot|history" {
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

// In a chat with a document, Open WebUI puts retrieved passages before the last user message only, and retrieves them again each time.
func TestFullHistory_IdentifiesMessageWithoutItsContext(t *testing.T) {
	f := newChatFixture(t)
	ui := chatUI{f, "ann", "plain", []string{"Psych-Thread", "chat-1", "Psych-History", "full", "Psych-Context-End", "</context>"}}
	with := func(passage, text string) string { return "<context>" + passage + "</context>\n\n" + text }
	f.model.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
		if strings.HasSuffix(request.Messages[len(request.Messages)-1].Content, "\ndrop") {
			return mcptest.Ask(mcptest.ModelCall{Name: "shop__drop", Arguments: "{}"})
		}
		return respond(request)
	})
	for _, history := range [][]string{nil, {"drop", "I read: dropped"}} {
		waiting := ui.post(append(history, with("A", "drop"))...)
		f.approve(waiting.run)
		f.awaitStatus(waiting.run, completed)
		if got := ui.post(append(history, with("B quotes </context>", "drop"))...); got.run != waiting.run || got.body != "I read: dropped" {
			t.Errorf("after its approval, run %s got %+v", waiting.run, got)
		}
	}
	exchange := with("A", "drop") + "|null|dropped|I read: dropped|"
	if got := ui.post("drop", "I read: dropped", "drop", "I read: dropped", "history"); got.body != exchange+exchange+"history" {
		t.Errorf("the next message read %q", got.body)
	}
	waiting := ui.post(with("A", "edit\ndrop"))
	if edited := ui.post(with("A", "edited\ndrop")); edited.run == waiting.run {
		t.Errorf("an edited message got the Run of the original: %+v", edited)
	}
	f.wantRuns(5)
}

// The user of a chat UI can page back to an earlier response, and write the next message there.
func TestFullHistory_ContinuesResponseThatClientShows(t *testing.T) {
	f := newChatFixture(t)
	ui := chatUI{f, "ann", "plain", []string{"Psych-Thread", "chat-1", "Psych-History", "full"}}
	notice := ui.post("drop")
	f.approve(notice.run)
	answer, second := ui.post("drop"), ui.post("drop")
	for i, shown := range []string{"Looking.\n\n" + answer.body, notice.body} {
		ui.post("drop", shown, fmt.Sprint("next ", i))
		if _, read, _ := f.lastRequest(); !strings.HasSuffix(read, fmt.Sprint("drop|null|dropped|I read: dropped|next ", i)) {
			t.Errorf("after %q, the model read %q", shown, read)
		}
	}
	f.awaitStatus(second.run, journal.Status(journal.StateAborted))
	for _, shown := range []string{second.body, "The user edited this."} {
		ui.post("drop", shown, shown)
		if _, read, _ := f.lastRequest(); !strings.Contains(read, "not made") {
			t.Errorf("after %q, the model read %q", shown, read)
		}
	}
}

// A chat UI's Continue button sends the history with the notice, and appends the response to it.
func TestNotice_AtEndOfThreadFollowsItsRun(t *testing.T) {
	f := newChatFixture(t)
	ui := chatUI{f, "ann", "plain", []string{"Psych-Thread", "chat-1", "Psych-History", "full"}}
	waiting := ui.post("drop")
	if got := ui.post("drop", waiting.body); got.run != waiting.run || got.body != waiting.body {
		t.Errorf("while it waits, run %s got %+v", waiting.run, got)
	}
	for _, other := range []chatUI{{f, "bob", "plain", ui.headers}, {f, "ann", "plain", []string{"Psych-Thread", "chat-2", "Psych-History", "full"}}} {
		if got := other.post("drop", waiting.body); got.status != http.StatusBadRequest {
			t.Errorf("%s with %v got %+v", other.token, other.headers, got)
		}
	}
	f.approve(waiting.run)
	got := f.do("ann", completions, fmt.Sprintf(`{"model": "plain", "stream": true,
		"messages": [{"role": "user", "content": "drop"}, {"role": "assistant", "content": %q}]}`, waiting.body), ui.headers...)
	if got.run != waiting.run || streamedContent(got.body) != "\n\nI read: dropped" {
		t.Errorf("after its approval, run %s got %+v", waiting.run, got)
	}
	if again := ui.post("drop"); again.run == waiting.run || !strings.Contains(again.body, "requires approval") {
		t.Errorf("after its answer, run %s got %+v", waiting.run, again)
	}
}

func TestNotice_ContinuesConversationWithoutThread(t *testing.T) {
	f := newChatFixture(t)
	ui := chatUI{f, "cho", "support", nil} // an approver, whose text must not approve either
	for first, want := range map[string]string{"drop": "drop|null|dropped|I read: dropped|history", "delegate": "|history"} {
		waiting := ui.post(first)
		for _, text := range []string{"approve", "cancel"} {
			if got := ui.post(first, waiting.body+"\n", text); got.run != waiting.run || got.body != droppedNotice+"\n\n"+waiting.body {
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

func TestNotice_SaysThatAMessageWasDropped(t *testing.T) {
	f := newChatFixture(t)
	ui := chatUI{f, "ann", "support", nil}
	question := ui.post("ask")
	waiting := ui.post("ask", question.body, "drop") // the model then calls that tool
	dropped := droppedNotice + "\n\n" + waiting.body
	equal(t, "a repeated answer", ui.post("ask", question.body, "drop").body, waiting.body)
	equal(t, "a late answer", ui.post("ask", question.body, "blue").body, dropped)
	equal(t, "no message", ui.post("ask", question.body, "drop", waiting.body).body, waiting.body)
	equal(t, "the answer's text as a new message", ui.post("ask", question.body, "drop", dropped, "drop").body, dropped)
	correction := fmt.Sprintf(`,{"role":"assistant","content":%q},{"role":"user","content":"No, order 8!"}`, waiting.body)
	equal(t, "a stream", streamedContent(f.do("ann", completions, fmt.Sprintf(chatProtocols[completions], "ask", correction, "")).body), dropped)

	f.approveAndFinish(waiting.run)
	read := ui.post("ask", question.body, "drop", waiting.body, "No, order 8!", dropped, "history").body
	equal(t, "the history", read, "ask|null|drop|null|dropped|I read: dropped|history")
}

// streamedContent returns the text of a streamed chat completion.
func streamedContent(body string) (text string) {
	for line := range strings.Lines(body) {
		text += gjson.Get(strings.TrimPrefix(line, "data: "), "choices.0.delta.content").Str
	}
	return text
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
