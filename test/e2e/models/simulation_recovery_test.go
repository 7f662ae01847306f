package models_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

const (
	alwaysRecovers = "a short message completes"
	// greeting ends the short message, to which the model responds without calls.
	greeting = " say hi"
	// unreadable is text that no model accepts, and largestRequest the bytes of text that every model accepts.
	unreadable     = "<|unreadable|>"
	largestRequest = 150_000
)

// hardContent returns what follows the task in a message: mostly nothing, and otherwise text that no model accepts.
func (s *simulation) hardContent(task string) string {
	return pick(s.randomFor("content "+task), "", "", "", "", "", "", " "+unreadable, " "+strings.Repeat("x", largestRequest))
}

// hasHardInput reports whether one of a Run's own messages has hard content, so that the Run may fail.
func hasHardInput(records []journal.Record) bool {
	return slices.ContainsFunc(records, func(record journal.Record) bool {
		started, _ := record.Entry.(journal.RunStarted)
		received, _ := record.Entry.(journal.MessageReceived)
		input := started.Input + received.Input
		return len(input) > largestRequest || strings.Contains(input, unreadable)
	})
}

// rejectContent returns the error for a request with hard content, or nil. Its wording gives no hint.
func (s *simulation) rejectContent(request model.Request, caller string) error {
	size, status := 0, 0
	for _, message := range request.Messages {
		if size += len(message.Text); strings.Contains(message.Text, unreadable) {
			status = http.StatusBadRequest
		}
	}
	if size > largestRequest {
		status = pick(s.randomFor("status "+caller), http.StatusBadRequest, http.StatusRequestEntityTooLarge, http.StatusInternalServerError)
	}
	if status == 0 {
		return nil
	}
	var cause error = provider.ParseRejection(status, []byte("no"))
	if status == http.StatusInternalServerError {
		cause = &model.Unavailable{Err: cause}
	}
	return failure.New(failure.KindModelError, fmt.Sprint("the model returned ", status), cause)
}

// greetAll sends a short message to each conversation, in whatever state the episodes have left it, and expects an answer.
func (s *simulation) greetAll() {
	runtime, ctx := harness.Start(s.t, s.options), s.t.Context()
	for _, c := range s.conversations {
		s.admitted++
		line, err := runtime.Runs().Line(ctx, c.id)
		s.must(err)
		start := time.Now()
		run, err := runtime.Start(ctx, c.scope, c.version, fmt.Sprint(nameOf(c.scope), " ", s.admitted, greeting), psych.Following(line[len(line)-1]))
		s.must(err)
		result, err := run.Wait(ctx)
		if s.history.calm = append(s.history.calm, [2]time.Time{start, time.Now()}); result.State != journal.StateCompleted || result.Text == "" {
			s.t.Errorf("%s: run %s is %s with %q: %v", alwaysRecovers, run.ID(), result.State, result.Text, err)
		}
	}
	s.must(runtime.Close(ctx))
}
