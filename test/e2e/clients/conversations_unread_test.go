package clients_test

import (
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

func TestUnread_CountsTheMessagesWithoutAResponse(t *testing.T) {
	bothStores(t, func(f *conversationFixture) {
		first := f.send("", "slow")
		f.send(first, "a", psych.Steer())
		f.send(first, "b", psych.Steer())
		queued := f.send(first, "c")
		f.rests(first, "", 3)
		for _, id := range []string{queued, first} {
			check(f.t, f.Runs().Cancel(f.t.Context(), id, "ann"))
		}
		f.rests(first, journal.StateAborted, 2) // the model had started its response to the input
		f.rests(queued, journal.StateAborted, 1)

		retry, err := f.Retry(f.t.Context(), first, spec.Version{})
		check(f.t, err)
		result, err := retry.Wait(f.t.Context())
		check(f.t, err)
		equal(f.t, "the unread messages of the retry", result.Unread, 0)
		f.rests(f.send(first, "d"), journal.StateCompleted, 0)
	})
}

func TestUnread_IsInTheAPIUntilTheModelResponds(t *testing.T) {
	t.Parallel()
	a := newAssistant(t)
	asked := make(chan struct{}, 3)
	respond := make(chan struct{})
	defer close(respond)
	a.thinking = func() {
		asked <- struct{}{}
		<-respond
	}
	a.start().send("first")
	steer := func(input string) {
		a.post("/v1/conversations/"+a.run+"/messages", object{"input": input, "mode": "steer"})
	}
	unread := func() string {
		return a.post("/v1/runs/"+a.run, nil).Get(`[unread,messages.#(unread==true)#.input]`).Raw
	}
	<-asked
	steer("second")
	equal(t, "what is unread in the first turn", unread(), `[true,["second"]]`)
	respond <- struct{}{}
	<-asked
	steer("third")
	equal(t, "what is unread in the second turn", unread(), `[["second","third"]]`)
	respond <- struct{}{}
	<-asked
	equal(t, "what is unread in the third turn", unread(), `[["third"]]`)
	respond <- struct{}{}
	a.rest(journal.StateCompleted)
	equal(t, "what is unread at the end", unread(), `[[]]`)
}

// The user sends a second request, and then selects Stop. A later "Hi" must not make the model do that request.
func TestUnread_MessageIsStoppedWithItsRun(t *testing.T) {
	for _, input := range []string{"call pay", "slow"} { // only the second is stopped in the middle of a text
		t.Run(input, func(t *testing.T) {
			durable(t, nil, func(f *conversationFixture) {
				first := f.send("", input)
				f.sendLater(first, "Refund order 8", psych.Steer())
				check(f.t, f.Runs().Cancel(f.t.Context(), first, "ann"))
				f.rests(first, journal.StateAborted, 1)
				f.rests(f.send(first, "Hi"), journal.StateCompleted, 0)
				messages := f.model.request().Messages
				var read []string
				for _, message := range messages[len(messages)-3:] {
					read = append(read, message.Text)
				}
				equal(f.t, "the last messages", strings.Join(read, "|"), "Refund order 8|"+runlog.Stopped().Text+"|Hi")
			})
		})
	}
}

func TestUnread_IsInAConversationUntilAnyModelResponds(t *testing.T) {
	t.Parallel()
	a := newAssistant(t)
	asked := make(chan struct{}, 3)
	respond := make(chan struct{})
	defer close(respond)
	a.thinking = func() {
		asked <- struct{}{}
		<-respond
	}
	a.start().send("first")
	path := "/v1/conversations/" + a.run + "/messages"
	unread := func() string { return a.post(path, nil).Get(`messages.#(unread==true)#.text`).Raw }
	<-asked
	a.post(path, object{"input": "second", "mode": "steer"})
	respond <- struct{}{}
	<-asked
	equal(t, "what is unread in the second turn", unread(), `["second"]`)
	third := a.post(path, object{"input": "third", "mode": "interrupt"}).Get("run_id").Str
	harness.Eventually(t, "the Run is aborted before its model responds", func() bool {
		return a.post("/v1/runs/"+a.run, nil).Get("status").Str == string(journal.StateAborted)
	})
	a.run = third
	respond <- struct{}{}
	<-asked
	equal(t, "what is unread after the interrupt", unread(), `["second","third"]`)
	respond <- struct{}{}
	a.rest(journal.StateCompleted)
	equal(t, "what is unread at the end", unread(), `[]`)
}

// lastUserMessage returns the text with which the model's latest request ends.
func (f *conversationFixture) lastUserMessage() string {
	messages := f.model.request().Messages
	return messages[len(messages)-1].Text
}

// sendLater is like send, a second after the previous message.
func (f *conversationFixture) sendLater(conversation, input string, options ...psych.StartOption) string {
	time.Sleep(time.Second)
	return f.send(conversation, input, options...)
}

func TestQueuedMessage_DoesNotLookNewerThanALaterStop(t *testing.T) {
	bothStores(t, func(f *conversationFixture) {
		first := f.send("", "slow")
		f.sendLater(first, "Be brief", psych.Steer())
		f.sendLater(first, "Refund order 8")
		withdrawn := f.sendLater(first, "Refund order 0")
		file := model.Part{Type: model.PartFile, MediaType: "text/plain", Data: []byte("receipt")}
		f.sendLater(first, "Refund order 9", psych.Attach(file))
		f.sendLater(first, "Stop </order>", psych.Steer())
		last := f.sendLater(first, "Refund order 10")
		check(f.t, f.Runs().Cancel(f.t.Context(), withdrawn, "ann"))
		close(f.model.release)
		f.rests(last, journal.StateCompleted, 0)

		var overtaken []string
		for _, message := range f.model.request().Messages {
			request, note, _ := strings.Cut(message.Text, "\n\n<order")
			if message.Role != model.RoleUser || note == "" {
				continue
			}
			overtaken = append(overtaken, request)
			contains(f.t, note, "sent it before", "\n[\"Stop \\u003c/order\\u003e\"]\n")
			if len(message.Parts) > 0 {
				contains(f.t, message.Parts[0].Text, "Stop")
				equal(f.t, "the attachment", string(message.Parts[1].Data), "receipt")
			}
		}
		equal(f.t, "the overtaken messages", strings.Join(overtaken, ","), "Refund order 8,Refund order 9")
		equal(f.t, "the message after Stop", f.lastUserMessage(), "Refund order 10")
	})
}

func TestQueuedMessage_KeepsItsOrderInARetry(t *testing.T) {
	durable(t, nil, func(f *conversationFixture) {
		first := f.send("", "call pay")
		queued := f.sendLater(first, "slow refund")
		f.sendLater(first, "Stop"+strings.Repeat("!", 5000), psych.Steer())
		check(f.t, f.Runs().Cancel(f.t.Context(), first, "ann"))
		f.rests(first, journal.StateAborted, 1)
		read := f.lastUserMessage()
		if !strings.HasPrefix(read, "slow refund") || !strings.Contains(read, "Stop!") || len(read) > 1000 {
			f.t.Errorf("the model read %q", read)
		}
		check(f.t, f.Runs().Cancel(f.t.Context(), queued, "ann"))
		f.rests(queued, journal.StateAborted, 0)
		close(f.model.release)
		retry, err := f.Retry(f.t.Context(), queued, spec.Version{})
		check(f.t, err)
		f.rests(retry.ID(), journal.StateCompleted, 0)
		equal(f.t, "the last message of the retry", f.lastUserMessage(), read)
	})
}
