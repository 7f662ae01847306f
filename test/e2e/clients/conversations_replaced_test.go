package clients_test

import (
	"errors"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/base/errcode"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

// stopped sends a message, cancels its Run, and returns the Run's ID.
func (f *conversationFixture) stopped(conversation string) string {
	f.t.Helper()
	defer synctest.Wait()
	id := f.send(conversation, "slow")
	if err := f.Runs().Cancel(f.t.Context(), id, "ann"); err != nil {
		f.t.Fatal(err)
	}
	_, _ = f.Wait(f.t.Context(), id) // the error is the cancellation
	return id
}

func TestRetry_IsRefusedOnlyIfAnEditHasReplacedTheRun(t *testing.T) {
	for name, test := range map[string]struct {
		// prepare continues the conversation that first has started, and returns the Run to retry.
		prepare func(f *conversationFixture, first string) string
		refused bool
	}{
		"its message is edited": {refused: true, prepare: func(f *conversationFixture, first string) string {
			old := f.stopped(first)
			f.send(first, "edited", psych.Replacing(old))
			f.send(first, "later")
			return old
		}},
		"the first message is edited": {refused: true, prepare: func(f *conversationFixture, first string) string {
			old := f.stopped(first)
			f.send(first, "edited", psych.Replacing(first))
			return old
		}},
		"it is a retry, and the message is edited": {refused: true, prepare: func(f *conversationFixture, first string) string {
			old := f.stopped(first)
			retry, err := f.AdmitRetry(f.t.Context(), old, spec.Version{})
			if err != nil {
				f.t.Fatal(err)
			}
			f.send(first, "edited", psych.Replacing(old)) // cancels the retry
			return retry
		}},
		"a later message is edited": {prepare: func(f *conversationFixture, first string) string {
			old := f.stopped(first)
			f.send(first, "next")
			f.send(first, "edited", psych.Replacing(f.send(first, "last")))
			return old
		}},
		"it follows an edit": {prepare: func(f *conversationFixture, first string) string {
			f.send(first, "edited", psych.Replacing(first))
			return f.stopped(first)
		}},
		"it has a sibling": {prepare: func(f *conversationFixture, first string) string {
			old := f.stopped(first)
			if _, err := f.Start(f.t.Context(), harness.Acme, f.version, "sibling", psych.Following(first)); err != nil {
				f.t.Fatal(err)
			}
			return old
		}},
	} {
		t.Run(name, func(t *testing.T) {
			durable(t, nil, func(f *conversationFixture) {
				id := test.prepare(f, f.send("", "hello"))
				_, err := f.AdmitRetry(f.t.Context(), id, spec.Version{})
				isRefusal := errors.Is(err, errcode.NotRetryable) && strings.Contains(err.Error(), "has replaced it")
				if isRefusal != test.refused || (err != nil && !isRefusal) {
					f.t.Errorf("the retry returned %v", err)
				}
			})
		})
	}
}

func TestRetry_OfAMessageThatAChatHasEditedGets409(t *testing.T) {
	f := newChatFixture(t)
	f.model.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
		if strings.Contains(string(request.Body), "Never mind.") {
			return mcptest.Say("All right.")
		}
		return mcptest.Ask(mcptest.ModelCall{ID: "c", Name: "shop__drop", Arguments: `{"order":"A-17"}`})
	})
	send := func(text string) string {
		return f.do("cho", "POST /v1/specs/support/ai-sdk", `{"id":"t","messages":[`+sdkMessage("1", text)+`]}`).run
	}
	replaced := send("Refund my order.")
	f.awaitStatus(replaced, journal.StatusSuspended)
	edited := send("Never mind.")
	f.awaitStatus(replaced, journal.Status(journal.StateAborted))

	got := f.do("cho", "POST /v1/runs/"+replaced+"/retry", "{}")
	if got.status != http.StatusConflict || !strings.Contains(got.body, "not_retryable") || !strings.Contains(got.body, edited) {
		t.Errorf("the retry got %d %s", got.status, got.body)
	}
}
