package clients_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// verbose gives long answers. It calls during with the user's messages of each request, except one for a summary.
type verbose struct {
	during func(read []string) error
}

func (v *verbose) Generate(_ context.Context, request model.Request, _ func(string)) (model.Response, error) {
	if len(request.Tools) == 0 {
		return harness.Say("SUMMARY"), nil
	}
	var read []string
	for _, message := range request.Messages {
		if message.Role == model.RoleUser {
			read = append(read, strings.Split(message.Text[max(strings.Index(message.Text, "SUMMARY"), 0):], "\n</summary>\n\n")...)
		}
	}
	return harness.Say(strings.Repeat("word ", 800)), v.during(read)
}

func TestCompaction_KeepsTaskAndSteeringVerbatim(t *testing.T) {
	const answeredNote = "[Earlier message, not a new request. Keep to its constraints. The summary says what was done; do not repeat that work.]\n"
	port := &verbose{}
	durable(t, func(o *psych.Options, s *spec.Spec) { o.Model, s.Model.ContextTokens = psych.UseModel(port), 3000 }, func(f *conversationFixture) {
		var last, sent []string
		// steer makes the model receive a message during each of its next responses, and then return end.
		steer := func(conversation string, times int, end error) {
			port.during = func(read []string) error {
				if last = read; times == 0 {
					return end
				}
				times, sent = times-1, append(sent, fmt.Sprint("be brief ", len(sent)))
				_, err := f.Send(f.t.Context(), harness.Acme, conversation, f.version, sent[len(sent)-1], psych.Steer())
				return err
			}
		}
		expectRead := func(id string, earlier ...string) {
			f.t.Helper()
			_, _ = f.Wait(f.t.Context(), id) // the first Run fails
			var answered []string
			for _, text := range earlier {
				answered = append(answered, answeredNote+text)
			}
			if want := slices.Concat(answered, []string{"SUMMARY"}, sent); !slices.Equal(last, want) {
				f.t.Errorf("the model read %q, want %q", last, want)
			}
		}
		steer("", 0, nil)
		first := f.send("", "an earlier task")

		sent = []string{"audit the orders"}
		steer(first, 6, failure.New(failure.KindModelError, "rejected", nil))
		failed := f.send(first, sent[0])
		expectRead(failed, "an earlier task")
		if result, _ := f.Wait(f.t.Context(), failed); result.State != journal.StateFailed || len(result.EarlierAnswers) != 6 {
			f.t.Errorf("the run is %s with %d earlier answers", result.State, len(result.EarlierAnswers))
		}

		steer(first, 4, nil)
		retry, err := f.Retry(f.t.Context(), failed, spec.Version{})
		f.check(err)
		expectRead(retry.ID(), "an earlier task")

		sent = []string{"a new task"}
		steer(first, 4, nil)
		expectRead(f.send(first, sent[0]), "be brief 7", "be brief 8", "be brief 9", "be brief 10")
	})
}
