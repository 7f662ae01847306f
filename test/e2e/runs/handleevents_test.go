package runs_test

import (
	"encoding/json"
	"iter"
	"slices"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/engine/admission"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// encodedEvents returns the JSON of each event, as a program would send it to a chat page.
func encodedEvents(t testing.TB, events iter.Seq2[psych.Event, error]) (encoded []string) {
	t.Helper()
	for event, err := range events {
		check(t, err)
		if event.Record.Entry == nil {
			encoded = append(encoded, event.Text)
			continue
		}
		record, err := json.Marshal(event.Record)
		check(t, err)
		encoded = append(encoded, string(record))
	}
	return encoded
}

// wantOnlyUnknownRun reads a whole sequence, because its consumer may continue after an error.
func wantOnlyUnknownRun[T any](t testing.TB, who psych.Scope, sequence iter.Seq2[T, error]) {
	t.Helper()
	var kinds []failure.Kind
	for _, err := range sequence {
		kinds = append(kinds, failure.KindOf(err))
	}
	if !slices.Equal(kinds, []failure.Kind{failure.KindInvalidArguments}) {
		t.Errorf("%s got elements with the errors %q, want only that of an unknown Run", who, kinds)
	}
}

// Four Scopes use the same name for a thread. Each has two messages in it, and the first starts a sub-agent.
func TestUser_FollowsOnlyItsOwnThreadAndSubAgents(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		d := newHandleDesk(t, psych.Options{})
		inThread := admission.Option[psych.StartOption](func(r *admission.Request) { r.ClientThread = "order-17" })
		scopes := []psych.Scope{harness.Acme, bobScope, {Tenant: "acme"}, {Tenant: "globex", Principal: "ann"}}
		for _, scope := range scopes {
			first, _, err := d.run(d.runtime.As(scope), harness.Script([]string{`clerk {"task":"hello"}`}), inThread)
			check(t, err)
			_, _, err = d.run(d.runtime.As(scope), "thanks", inThread, psych.Following(first))
			check(t, err)
		}
		runs := d.settledRuns()
		if len(runs) != 3*len(scopes) {
			t.Fatalf("want two Runs and a sub-agent's for each Scope, got %+v", runs)
		}
		for _, run := range runs {
			for _, scope := range scopes {
				user := d.runtime.As(scope)
				if scope != run.Scope {
					wantOnlyUnknownRun(t, scope, user.Events(t.Context(), run.RunID, 0))
					wantOnlyUnknownRun(t, scope, user.StreamWith(t.Context(), run.RunID, psych.StreamOptions{Retries: true}))
					continue
				}
				for _, after := range []int64{0, 2} {
					got := encodedEvents(t, user.Events(t.Context(), run.RunID, after))
					want := encodedEvents(t, d.runtime.Events(t.Context(), run.RunID, after))
					if len(got) == 0 || !slices.Equal(got, want) {
						t.Errorf("after %d, the owner's events are %q, want %q", after, got, want)
					}
				}
			}
		}
	})
}

func TestUser_EventsWithholdWhatTheHTTPAPIWithholds(t *testing.T) {
	t.Parallel()
	const reasoning, setting = "my instructions say", "reasoning_effort"
	response := harness.Say("Hi.")
	response.Sent = &model.Sent{ReasoningEffort: "low"}
	response.Parts = []model.Part{
		{Type: model.PartState, State: json.RawMessage(`"` + reasoning + `"`)},
		{Type: model.PartText, Text: "Hi."},
	}
	for _, shown := range []bool{false, true} {
		harness.Virtual(t, func(t testing.TB) {
			runtime := harness.Start(t, psych.Options{Model: psych.UseModel(harness.Play(response))})
			ann := runtime.As(harness.Acme)
			id, err := ann.Admit(t.Context(), harness.Agent(t, func(s *spec.Spec) { s.ShowReasoning = shown }), "hello")
			check(t, err)
			got := strings.Join(encodedEvents(t, ann.Events(t.Context(), id, 0)), "\n")
			if !strings.Contains(got, string(journal.TypeModelCallFinished)) {
				t.Fatalf("the events lack the response:\n%s", got)
			}
			if strings.Contains(got, reasoning) != shown || strings.Contains(got, setting) {
				t.Errorf("with show_reasoning: %t, the user gets\n%s", shown, got)
			}
			whole := strings.Join(encodedEvents(t, runtime.Events(t.Context(), id, 0)), "\n")
			if !strings.Contains(whole, reasoning) || !strings.Contains(whole, setting) {
				t.Errorf("Runtime.Events withholds something:\n%s", whole)
			}
		})
	}
}
