package clients_test

import (
	"slices"
	"testing"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
)

// whileCalling calls write, which sends a message, while the wiki holds the call of a Run that resume has continued. It
// checks that the message steers that Run, and that the call succeeds. It returns the response to the message.
func (a *assistant) whileCalling(resume func(), write func() gjson.Result) (response gjson.Result) {
	t := a.t
	first := a.run
	release := make(chan struct{})
	a.servers["wiki"].On(mcptest.CallOf("find"), mcptest.Until(release))
	resume()
	harness.WaitUntil(t, "the call is in flight", func() bool { return a.wikiCalls() == 1 })
	responded := make(chan struct{})
	go func() {
		defer close(responded)
		response = write()
	}()
	var state *journal.State
	read := func() {
		records, err := a.options.Store.Read(t.Context(), first, 0)
		check(t, err)
		state, err = journal.Fold(slices.Values(records))
		check(t, err)
	}
	harness.WaitUntil(t, "the message reaches the Run", func() bool {
		read()
		return len(state.Received) > 0 || state.Cancelled != nil || state.Finished != nil
	})
	close(release)
	<-responded
	equal(t, "the Run that responds", a.run, first)
	read()
	equal(t, "the calls with an unknown outcome", len(state.UnknownCalls), 0)
	equal(t, "the Run was cancelled", state.Cancelled != nil, false)
	equal(t, "the calls", a.wikiCalls(), 1)
	return response
}

func textPart(text string) []object { return []object{{"type": "text", "text": text}} }

// A notice advises the user to send another message after the login.
func TestLogin_TheAdvisedMessageDoesNotCancelACall(t *testing.T) {
	t.Parallel()
	done := object{"role": "user", "content": "Done"}
	for name, test := range map[string]struct {
		thread string
		write  func(*assistant) gjson.Result
	}{
		"without a thread": {"", func(a *assistant) gjson.Result { return a.openAI(object{"role": "assistant", "content": a.text}, done) }},
		"in a thread":      {"t", func(a *assistant) gjson.Result { return a.openAI(object{"role": "assistant", "content": a.text}, done) }},
		"without a history": {"t", func(a *assistant) gjson.Result {
			return a.post("/v1/chat/completions", object{"model": "waits", "messages": []object{done}}, "Psych-Thread", a.thread)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := newWikiReader(t)
			a.thread = test.thread
			showOpenAI(a.exchange)
			got := a.whileCalling(func() { a.logInFor([]string{a.run}) }, func() gjson.Result { return test.write(a) })
			equal(t, "the response", got.Get("choices.0.message.content").Str, "You wrote: Done")
		})
	}
}

// The client already has a message with the Run's ID, so the rest of the Run needs another.
func TestLogin_TheAdvisedMessageGetsItsOwnResponseInTheAISDK(t *testing.T) {
	t.Parallel()
	a := newWikiReader(t)
	a.thread = "t"
	showAISDK(a.exchange)
	history := []object{{"id": a.run, "role": "assistant", "parts": textPart(a.text)}, {"id": "m2", "role": "user", "parts": textPart("Done")}}
	got := a.whileCalling(func() { a.logInFor([]string{a.run}) }, func() gjson.Result { return a.aiSDK(history...) })
	contains(t, got.Raw, "You wrote: Done")
	id := got.Get("0.messageId").Str
	equal(t, "the message's ID", id, a.run+"-p2")

	history = append(history, object{"id": id, "role": "assistant", "parts": textPart("You wrote: Done")})
	equal(t, "the ID of the message that a reconnection continues", a.aiSDK(history...).Get("0.messageId").Str, id)
	next := a.aiSDK(append(history, object{"id": "m3", "role": "user", "parts": textPart("Thanks")})...)
	contains(t, next.Raw, "You wrote: Thanks")
	equal(t, "the next message's ID", next.Get("0.messageId").Str, a.run)
}

func TestNotice_AMessageInAThreadDoesNotCancelAnApprovedCall(t *testing.T) {
	t.Parallel()
	a := newAssistant(t, "wiki")
	a.options.Approvals = approval.Rules{Always: []string{"wiki__find"}}
	a.start().logIn("wiki")
	a.input = harness.Steps("wiki__find {}")
	a.thread = "t"
	showOpenAI(a.exchange)
	approve := func() { check(t, a.runtime.Runs().Approve(t.Context(), a.run, "", "cho")) }
	got := a.whileCalling(approve, func() gjson.Result {
		return a.openAI(object{"role": "assistant", "content": a.text}, object{"role": "user", "content": "Any news?"})
	})
	contains(t, got.Raw, "You wrote: Any news?")
}

// The user has logged in to one server. The Run now needs a login that they have not seen yet.
func TestLogin_AReplyToAnOldNoticeWithdrawsTheRequest(t *testing.T) {
	t.Parallel()
	for _, thread := range []string{"", "t"} {
		a := newAssistant(t, "wiki", "crm").requireServers().start()
		a.input = harness.Steps("wiki__find {}")
		a.thread = thread
		showOpenAI(a.exchange)
		withdrawn := a.run
		a.logIn(a.rest(psych.StateSuspended).Waits[0].Server)
		next := a.rest(psych.StateSuspended).Waits[0].Server
		got := a.openAI(object{"role": "assistant", "content": a.text}, object{"role": "user", "content": "Never mind"})
		contains(t, got.Raw, "The server "+next+" needs")
		a.logIn(next)
		contains(t, a.answer(), "You wrote: Never mind")
		a.run = withdrawn
		a.rest(journal.StateAborted)
		equal(t, "the calls", a.wikiCalls(), 0)
	}
}
