package runs_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/faults"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// failsOnce is a model whose first response breaks off with a Retry-After.
func failsOnce(retryAfter time.Duration) modelFunc {
	var failed atomic.Bool
	return func(request model.Request, onText func(string)) (model.Response, error) {
		if failed.Swap(true) {
			return done(request, onText)
		}
		onText("do")
		return model.Response{}, &model.Unavailable{RetryAfter: retryAfter}
	}
}

func awaitRelease(t testing.TB, runtime *psych.Runtime) {
	t.Helper()
	harness.WaitUntil(t, "the run frees its slot", func() bool {
		load, err := runtime.Load(t.Context())
		return err == nil && load.Driven == 0
	})
}

func TestWait_ContinuesWithoutServe(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		runtime, text := newSchedulerRuntime(t, failsOnce(2*time.Second), psych.Options{Store: harness.NewStore(t)}), ""
		run, err := runtime.Start(t.Context(), acme, agent(t), "go",
			psych.OnText(func(delta string) { text += delta }), psych.OnTextReset(func() { text += "<reset>" }))
		check(t, err)
		result := wantState(t, run, journal.StateCompleted)
		if text != "do<reset>done" || *result.Usage.Output != 1+7 { // the broken response counts too
			t.Errorf("text %q, output tokens %d", text, *result.Usage.Output)
		}
		if waits := entries[journal.RetryScheduled](run); len(waits) != 1 || waits[0].Owner != "" || time.Now().Before(waits[0].RetryAt) {
			t.Errorf("waits = %+v, want one that released the run and has elapsed", waits)
		}
	})
}

func TestWait_FollowsAnotherProcess(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		store, unblock, text := harness.NewStore(t), make(chan struct{}), ""
		defer close(unblock)
		flaky := failsOnce(2 * time.Second)
		full := newSchedulerRuntime(t, func(request model.Request, onText func(string)) (model.Response, error) {
			if request.Messages[0].Text == "block" {
				<-unblock
				return done(request, onText)
			}
			return flaky(request, onText)
		}, psych.Options{Store: store, MaxRuns: 1})
		_, err := full.Start(t.Context(), acme, agent(t), "block")
		check(t, err)
		run, err := full.Start(t.Context(), acme, agent(t), "go", psych.OnText(func(delta string) { text += delta }))
		check(t, err)
		go newSchedulerRuntime(t, done, psych.Options{Store: store}).Serve(t.Context())
		wantState(t, run, journal.StateCompleted)
		if text != "do\ndone" || entries[journal.RunContinued](run)[0].Owner == entries[journal.RunStarted](run)[0].Owner {
			t.Errorf("text %q, continued by %v", text, entries[journal.RunContinued](run))
		}
	})
}

func TestWait_CancelAbortsWaitingRun(t *testing.T) {
	t.Parallel()
	for _, through := range []string{"handle", "context", "store"} {
		t.Run(through, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				runtime := newSchedulerRuntime(t, failsOnce(time.Hour), psych.Options{Store: harness.NewStore(t)})
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				run, err := runtime.Start(ctx, acme, agent(t), "go")
				check(t, err)
				awaitRelease(t, runtime)
				switch through {
				case "handle":
					run.Cancel()
				case "context":
					cancel()
				default:
					check(t, runtime.Runs().Cancel(ctx, run.ID(), "operator"))
				}
				wantState(t, run, journal.StateAborted)
			})
		})
	}
}

func TestClose_LeavesWaitingRunInStore(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		store := harness.NewStore(t)
		first := newSchedulerRuntime(t, failsOnce(time.Hour), psych.Options{Store: store})
		run, err := first.Start(t.Context(), acme, agent(t), "go")
		check(t, err)
		awaitRelease(t, first)
		check(t, first.Close(t.Context()))
		if _, err := run.Wait(t.Context()); failure.KindOf(err) != failure.KindCancelled {
			t.Errorf("Wait = %v, want Cancelled", err)
		}
		resumed, err := newSchedulerRuntime(t, done, psych.Options{Store: store}).Resume(t.Context(), run.ID())
		check(t, err)
		resumed.Cancel()
		wantState(t, resumed, journal.StateAborted)
		if continued := entries[journal.RunContinued](resumed); len(continued) > 0 {
			t.Errorf("the run was continued before its retry time: %v", continued)
		}
	})
}

func TestCrash_LosesNoRunHandleOrReply(t *testing.T) {
	t.Parallel()
	for _, lines := range []string{
		"panic-before scheduler Started #1\npanic-before scheduler reserve #1\npanic-before scheduler started #1\npanic-before scheduler stopped 1/1\npanic-before scheduler drain #1",
		"panic-before scheduler tick #1\npanic-before scheduler ownedListed #1\npanic-before scheduler inspected #1",
		"panic-after scheduler reserve #1\npanic-after scheduler started #1\npanic-after scheduler stopped 1/1\npanic-after scheduler inspected #1",
		"restart scheduler reserve 1/1\nrestart scheduler stopped 1/1\nrestart scheduler tick 1/1",
		"panic-before runs Drive #1",
	} {
		t.Run("", func(t *testing.T) {
			t.Parallel()
			harness.Virtual(t, func(t testing.TB) {
				plan := faults.New(t, faults.Replay("seed 1\n"+lines))
				runtime := newSchedulerRuntime(t, failsOnce(2*time.Second), psych.Options{Store: harness.NewStore(t), Faults: plan, MaxRuns: 1})
				run, err := runtime.Start(t.Context(), acme, agent(t), "go")
				check(t, err)
				wantState(t, run, journal.StateCompleted)
				if len(plan.Hits()) == 0 {
					t.Error("no fault was injected")
				}
			})
		})
	}
}
