package runs_test

import (
	"context"
	"slices"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/faults"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// withPanic returns options under which a Run's actor panics on the first message of a type. The test fails unless
// that happens. more holds further faults.
func withPanic(t testing.TB, what faults.What, message string, more ...faults.Option) psych.Options {
	panics := faults.Fault{What: what, Where: "run", On: message, When: faults.Nth(1)}
	plan := faults.New(t, append(more, panics)...)
	t.Cleanup(func() {
		if !slices.ContainsFunc(plan.Hits(), func(hit faults.Hit) bool { return hit.Fault == panics }) {
			t.Errorf("the actor did not panic on %s", message)
		}
	})
	return psych.Options{Store: harness.NewStore(t), Approvals: harness.NoApprovals, Faults: plan}
}

func TestParent_SurvivesPanicOnEachMessageAboutChildren(t *testing.T) {
	for _, what := range []faults.What{faults.PanicBefore, faults.PanicAfter} {
		t.Run("childPolled/"+string(what), func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				f := newTreeFixture(t, withPanic(t, what, "childPolled"), nil)
				if text := f.wait(f.start("child:crm__write"), journal.StateCompleted).Text; text != "[[write done]]" || len(f.statuses()) != 2 || f.server.Ran()[1] != 1 {
					t.Errorf("got %s from the Runs %v, and the tools ran %v times", text, f.statuses(), f.server.Ran())
				}
			})
		})
		t.Run("childrenStopped/"+string(what), func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				// If the child records its end immediately, the scheduler finishes the waiting parent without starting its actor.
				slowStop := faults.Fault{What: faults.Slow, Where: faults.Journal, On: "Append", When: faults.OneIn(1), For: time.Second}
				f := newTreeFixture(t, withPanic(t, what, "childrenStopped", slowStop), nil)
				run := f.start("child:hang")
				time.Sleep(time.Minute)
				run.Cancel()
				if f.wait(run, journal.StateAborted); !slices.Equal(f.statuses(), []string{"aborted", "aborted"}) {
					t.Errorf("the Runs are %v", f.statuses())
				}
			})
		})
		t.Run("pauseDue/"+string(what), func(t *testing.T) {
			newProgramFixture(t, psych.Options{}) // it skips the test if programs cannot run
			f := newProgramFixture(t, withPanic(t, what, "pauseDue"))
			if text := f.wait(f.start(`await child(task="crm__write")`), journal.StateCompleted).Text; text != "[write done]" || f.server.Ran()[1] != 1 {
				t.Errorf("got %s, and the tools ran %v times", text, f.server.Ran())
			}
		})
	}
}

// The write's outcome waits briefly for the slow call's, so the panic finds it unrecorded.
func TestRun_SurvivesPanicWhileOutcomeWaitsForCommit(t *testing.T) {
	for _, what := range []faults.What{faults.PanicBefore, faults.PanicAfter} {
		t.Run(string(what), func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				options := withPanic(t, what, "flushDue")
				options.Tools = []psych.HostTool{psych.NewTool("slow", "Waits.", func(ctx context.Context, _ psych.Scope, _ struct{}) (string, error) {
					<-ctx.Done()
					return "", ctx.Err()
				})}
				f := newTreeFixture(t, options, func(s *spec.Spec) {
					s.Tools = []string{"slow"}
					s.CallOrder = spec.CallOrderNone
				})
				got := harness.Follow(t, f.start("crm__write,slow"))
				write := got.Finished[got.Answers[0].ToolCalls[0].CallID].Outcome
				if got.End.State != journal.StateCompleted || f.server.Ran()[1] != 1 || write != journal.OutcomeOK && write != journal.OutcomeUnknown {
					t.Errorf("the Run is %s, the write is %s, and the tools ran %v times", got.End.State, write, f.server.Ran())
				}
			})
		})
	}
}
