package clients_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// unpolled is a store in which polling finds nothing, so only a hint can wake its scheduler.
type unpolled struct{ journal.Store }

func (u unpolled) Unwrap() journal.Store { return u.Store }

func (unpolled) Orphans(context.Context, time.Time, int, ...string) ([]journal.Orphan, error) {
	return nil, nil
}

func (u unpolled) Renew(ctx context.Context, owner string, lease time.Duration) ([]string, error) {
	_, err := u.Store.Renew(ctx, owner, lease)
	return nil, err
}

// serving returns a fixture that serves until the test ends.
func serving(t testing.TB, store journal.Store) *conversationFixture {
	f := newConversationFixture(t, store, nil)
	ctx, stop := context.WithCancel(t.Context())
	var served sync.WaitGroup
	served.Go(func() { _ = f.Serve(ctx) })
	t.Cleanup(func() { stop(); served.Wait() })
	// A Run that is admitted before the first listing waits for a listing.
	harness.WaitFor(t, func() bool {
		id, err := f.Admit(ctx, harness.Acme, f.version, "ready")
		f.check(err)
		if f.state(id).Started.Owner == "" {
			_ = f.Runs().Cancel(ctx, id, "test") // a listing may have claimed it
		}
		_, _ = f.Wait(ctx, id) // it may be aborted
		return f.state(id).Started.Owner != ""
	})
	return f
}

func (f *conversationFixture) suspended() string {
	id := f.admit("", "call pay")
	f.expect(id, psych.StateSuspended, "")
	return id
}

// busy returns a Run that waits for the model.
func (f *conversationFixture) busy(input string) *psych.Run {
	run, err := f.Start(f.t.Context(), harness.Acme, f.version, input)
	f.check(err)
	for event, err := range f.Events(f.t.Context(), run.ID(), 0) {
		if f.check(err); event.Type == psych.EventTextDelta {
			break
		}
	}
	return run
}

// wakeups holds the writes that must wake worker's scheduler. Each is made by writer, which may be the same runtime.
var wakeups = map[string]func(worker, writer *conversationFixture){
	"approve": func(worker, writer *conversationFixture) {
		id := worker.suspended()
		writer.check(writer.Runs().Approve(writer.t.Context(), id, "", "bob"))
		worker.expect(id, journal.StateCompleted, "call pay,paid")
	},
	"deny": func(worker, writer *conversationFixture) {
		id := worker.suspended()
		writer.check(writer.Runs().Deny(writer.t.Context(), id, "", "bob", "no"))
		if result, err := worker.Wait(worker.t.Context(), id); result.State != journal.StateCompleted {
			worker.t.Errorf("the run is %q (%v)", result.State, err)
		}
	},
	"cancel": func(worker, writer *conversationFixture) {
		id := worker.busy("slow").ID()
		writer.cancel(id)
		worker.expect(id, journal.StateAborted, "")
	},
	"cancel before a queued message": func(worker, writer *conversationFixture) {
		first := worker.suspended()
		second := worker.admit(first, "b")
		writer.cancel(first)
		worker.expect(second, journal.StateCompleted, "call pay,The call was not made.,b")
	},
	"interrupt": func(worker, writer *conversationFixture) {
		first := worker.busy("slow").ID()
		worker.expect(writer.admit(first, "stop", psych.Interrupt()), journal.StateCompleted, "slow,stop")
	},
	"steer": func(worker, writer *conversationFixture) {
		run := worker.busy("slow")
		writer.admit(run.ID(), "also", psych.Steer())
		for record := range run.Records() { // the handle has only what the Run's actor has read
			if record.Entry.Type() == journal.TypeMessageReceived {
				break
			}
		}
		if worker.state(run.ID()).Finished != nil {
			worker.t.Error("the run read the message only when it finished")
		}
		run.Cancel()
		worker.expect(run.ID(), journal.StateAborted, "")
	},
	"admit": func(worker, writer *conversationFixture) {
		id, err := writer.Admit(writer.t.Context(), harness.Acme, writer.version, "a")
		writer.check(err)
		worker.expect(id, journal.StateCompleted, "a")
	},
}

func TestWakeup_NeedsNoTimerOnOneNode(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		f := serving(t, unpolled{harness.NewStore(t)})
		for name, write := range wakeups {
			start := time.Now()
			if write(f, f); time.Since(start) != 0 {
				t.Errorf("%s waited %s for a timer", name, time.Since(start))
			}
		}
	})
}

func TestWakeup_ResumeAfterADecisionKeepsItsCallbacks(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		f := serving(t, unpolled{harness.NewStore(t)})
		id := f.suspended()
		f.check(f.Runs().Approve(t.Context(), id, "", "bob"))
		synctest.Wait() // the scheduler has had its chance to claim the Run
		var text strings.Builder
		run, err := f.Resume(t.Context(), id, psych.OnText(func(delta string) { text.WriteString(delta) }))
		f.check(err)
		if result, err := run.Wait(t.Context()); result.Text == "" || text.String() != result.Text {
			t.Errorf("OnText received %q of %q (%v)", text.String(), result.Text, err)
		}

		id, start := f.suspended(), time.Now()
		f.check(f.Runs().Approve(t.Context(), id, "", "bob"))
		for range f.Events(t.Context(), id, 0) { // the stream ends with the Run
		}
		if waited := time.Since(start); f.state(id).Finished == nil || waited != 0 {
			t.Errorf("without Resume, the stream ended after %s", waited)
		}
	})
}

func TestWakeup_ResumeTakesOverARunThatHasContinued(t *testing.T) {
	for _, test := range []struct {
		name  string
		after time.Duration
		text  string
		state journal.RunState
	}{
		{"in time", 900 * time.Millisecond, "one two", journal.StateAborted},
		{"too late", 1100 * time.Millisecond, "", journal.StateCompleted},
	} {
		t.Run(test.name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				f := newConversationFixture(t, harness.NewStore(t), func(options *psych.Options, _ *spec.Spec) { options.Model = psych.UseModel(pausing{}) })
				go func() { _ = f.Serve(t.Context()) }()
				id := f.suspended()
				f.check(f.Runs().Approve(t.Context(), id, "", "bob"))
				time.Sleep(test.after)
				ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
				defer cancel()
				var text strings.Builder
				run, err := f.Resume(ctx, id, psych.OnText(func(delta string) { text.WriteString(delta) }))
				f.check(err)
				if result, err := run.Wait(t.Context()); result.State != test.state || text.String() != test.text {
					t.Errorf("the run is %q (%v), and OnText received %q", result.State, err, text.String())
				}
			})
		})
	}
}

// pausing calls pay, and then streams a response with pauses of two and ten seconds.
type pausing struct{}

func (pausing) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	if len(request.Messages) == 1 {
		return harness.Ask(harness.Call("c", "pay", "{}")), nil
	}
	onText("one")
	time.Sleep(2 * time.Second)
	onText(" two")
	return harness.Say("one two"), backoff.Sleep(ctx, 10*time.Second)
}

func TestWakeup_EndsTheStreamOfACancelledSuspendedRun(t *testing.T) {
	durable(t, nil, func(f *conversationFixture) {
		id, start := f.suspended(), time.Now()
		var following sync.WaitGroup
		following.Go(func() {
			for range f.Events(f.t.Context(), id, 0) { // the stream ends with the Run
			}
		})
		synctest.Wait()
		f.cancel(id)
		if following.Wait(); time.Since(start) != 0 {
			f.t.Errorf("the stream ended after %s", time.Since(start))
		}
	})
}

func TestPostgres_WakesOtherNodes(t *testing.T) {
	server := postgrestest.Start(t)
	address := server.Database()
	open := func(address string) *postgres.Store {
		store, err := postgres.Open(t.Context(), address)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = store.Close() })
		return store
	}
	const listeners = `FROM pg_stat_activity WHERE query = 'LISTEN psych_runs' AND state = 'idle'`
	worker := serving(t, unpolled{open(address)})
	awaitListener := func(previous int) (pid int) {
		harness.Eventually(t, "a listener", func() bool {
			pid = server.Count("postgres", `SELECT coalesce(max(pid), 0) `+listeners)
			return pid != 0 && pid != previous
		})
		return pid
	}
	// approve writes without a runtime, as the command line does.
	approve := func(store journal.Store) {
		id := worker.suspended()
		worker.check(psych.NewRuns(store).Approve(t.Context(), id, "", "bob"))
		worker.expect(id, journal.StateCompleted, "call pay,paid")
	}
	first, command := awaitListener(0), open(address)
	approve(command)

	server.Do("postgres", `SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE query = 'LISTEN psych_runs'`)
	awaitListener(first)
	approve(command)

	writer := newConversationFixture(t, open(address), nil)
	for name, write := range wakeups {
		t.Log(name)
		write(worker, writer)
	}

	t.Run("a node that acts on its own writes sends nothing", func(t *testing.T) {
		store, payloads := open(server.Database()), make(chan string, 64)
		ctx, stop := context.WithCancel(t.Context())
		var listening sync.WaitGroup
		defer listening.Wait()
		defer stop()
		f := serving(t, store)
		listening.Go(func() { _ = store.Listen(ctx, func(payload string) { payloads <- payload }) })
		<-payloads
		// The Runs of serving may have left a notification in flight, so only this Run counts.
		id := f.suspended()
		f.check(f.Runs().Approve(ctx, id, "", "bob"))
		f.expect(id, journal.StateCompleted, "call pay,paid")
		f.check(f.Close(ctx))
		f.check(store.Notify(ctx, "end"))
		for payload := <-payloads; payload != "end"; payload = <-payloads {
			if strings.Contains(payload, id) {
				t.Errorf("the node sent %s", payload)
			}
		}
	})

	t.Run("behind PgBouncer", func(t *testing.T) {
		pooled := server.PgBouncer()
		approve(open(pooled(address))) // it can notify

		store := open(pooled(server.Database()))
		if err := store.Listen(t.Context(), func(string) { t.Error("the store listens") }); !errors.Is(err, errors.ErrUnsupported) {
			t.Errorf("Listen returned %v", err)
		}
		polling := serving(t, store)
		id := polling.suspended()
		polling.check(psych.NewRuns(store).Approve(t.Context(), id, "", "bob"))
		polling.expect(id, journal.StateCompleted, "call pay,paid")
	})
}
