package runs_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// notifying returns options whose webhook never accepts a delivery, so that all stay in the outbox.
func notifying(store journal.Store) psych.Options {
	return psych.Options{Store: store, Tenants: map[string]psych.Tenant{"acme": {
		Webhooks: map[string]journal.Webhook{"hook": {URL: "http://127.0.0.1:1/", Credential: "key", Events: []string{"run.suspended"}}},
	}}}
}

// reported returns the sorted tool names of the waits in all webhook events.
func reported(t testing.TB, store journal.Store) (names []string) {
	pending, err := store.(journal.Outbox).Deliveries(t.Context(), harness.Acme, "", 100)
	if err != nil {
		t.Fatal(err)
	}
	for _, delivery := range pending {
		for _, wait := range delivery.Event.Data.Waits {
			names = append(names, wait.Name)
		}
	}
	slices.Sort(names)
	return names
}

// awaitWaits returns a Run's waits once it is suspended with n of them.
func (f treeFixture) awaitWaits(id string, n int) []journal.Suspended {
	f.t.Helper()
	for start := time.Now(); ; time.Sleep(200 * time.Millisecond) {
		result, err := f.Runs().Get(f.t.Context(), id)
		if result.State == psych.StateSuspended && len(result.Waits) == n {
			return result.Waits
		} else if err != nil || time.Since(start) > 2*time.Minute {
			f.t.Fatalf("the run is %+v (%v), want %d waits; the Runs are %v", result, err, n, f.statuses())
		}
	}
}

func (f treeFixture) approve(id string, waits ...journal.Suspended) {
	f.t.Helper()
	for _, wait := range waits {
		if err := f.Runs().Approve(f.t.Context(), id, wait.CallID, "ann"); err != nil {
			f.t.Fatal(err)
		}
	}
}

func (f treeFixture) seq(id string) int64 {
	result, _ := f.Runs().Get(f.t.Context(), id) // an error gives 0, which no test expects
	return result.Seq
}

func TestWait_AppearsAndIsDecidedWhileSiblingsWork(t *testing.T) {
	for input, waits := range map[string]int{
		"child:crm__write,child:hang":                                           1,
		"child:hang,child:leaf:crm__write":                                      1,
		"child:leaf:hang+leaf:crm__write":                                       1,
		"crm__write,child:hang":                                                 1,
		"child:crm__write+crm__write+crm__write,child:hang":                     3,
		"child:leaf:crm__write+leaf:hang+crm__write+leaf:crm__write,crm__write": 4,
	} {
		t.Run(input, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				store := harness.NewStore(t)
				f, start := newTreeFixture(t, notifying(store), nil), time.Now()
				f.claimRuns()
				id := f.start(input).ID()
				for left := waits; left > 0; left-- {
					shown := f.awaitWaits(id, left)
					if f.approve(id, shown[left/2]); left == waits && time.Since(start) > time.Second {
						t.Errorf("the waits appeared after %s", time.Since(start))
					}
					time.Sleep(2 * time.Second)
					if got := int(f.server.Writes.Load()); got != waits-left+1 {
						t.Fatalf("%d approvals gave %d writes", waits-left+1, got)
					}
				}
				if got := reported(t, store); len(got) != waits {
					t.Errorf("the webhook received %v for %d waits", got, waits)
				}
			})
		})
	}
}

func TestWaits_DecidedOneByOneAreRecordedAndReportedOnce(t *testing.T) {
	const count = 12
	writes := slices.Repeat([]string{"crm__write"}, count)
	for name, input := range map[string]string{
		"own":        strings.Join(writes, ","),
		"child":      "child:" + strings.Join(writes, "+"),
		"grandchild": "child:leaf:" + strings.Join(writes, "+"),
	} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				store := harness.NewStore(t)
				f := newTreeFixture(t, notifying(store), nil)
				f.claimRuns()
				id := f.start(input).ID()
				for left := count; left > 0; left-- {
					f.approve(id, f.awaitWaits(id, left)[0])
					time.Sleep(time.Second)
				}
				f.resume(id, journal.StateCompleted)

				records, err := store.Read(t.Context(), id, 0)
				if err != nil {
					t.Fatal(err)
				}
				repeats := -count
				suspensions := 0
				for i, record := range records {
					if record.Entry.Type() != journal.TypeSuspended {
						continue
					}
					repeats++
					if records[i+1].Entry.Type() != journal.TypeSuspended {
						suspensions++
					}
				}
				if repeats >= suspensions { // each suspension after the first needs one record
					t.Errorf("%d suspensions repeated %d waits", suspensions, repeats)
				}
				if got := reported(t, store); len(got) != count || f.server.Writes.Load() != count {
					t.Errorf("the webhook received %d waits, and %d writes were made; want %d", len(got), f.server.Writes.Load(), count)
				}
			})
		})
	}
}

func TestWait_RepeatedApprovalDoesNotReachTheChildsNextCall(t *testing.T) {
	for _, input := range []string{"child:crm__write/crm__write/crm__write", "child:leaf:crm__write/crm__write/crm__write"} {
		harness.Virtual(t, func(t testing.TB) {
			f := newTreeFixture(t, psych.Options{Store: harness.NewStore(t)}, nil)
			f.claimRuns()
			id := f.start(input).ID()
			var decided []journal.Suspended
			for len(decided) < 3 {
				waits := f.awaitWaits(id, 1)
				for _, old := range decided {
					if err := f.Runs().Approve(t.Context(), id, old.CallID, "ann"); !agentrun.IsDecided(err) {
						t.Fatalf("%s: approving %s again gave %v", input, old.CallID, err)
					}
				}
				f.approve(id, waits...)
				decided = append(decided, waits...)
				if time.Sleep(2 * time.Second); int(f.server.Writes.Load()) != len(decided) {
					t.Fatalf("%s: %d approvals gave %d writes", input, len(decided), f.server.Writes.Load())
				}
			}
			f.resume(id, journal.StateCompleted)
		})
	}
}

func TestParent_WritesNoRecordsWhileIdle(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		f := newTreeFixture(t, psych.Options{Store: harness.NewStore(t)}, nil)
		f.claimRuns()
		id := f.start("child:crm__write/hang,child:slow,child:hang").ID()
		expectIdle := func(when string) {
			time.Sleep(slowTurn + time.Second)
			before := f.seq(id)
			if time.Sleep(65 * time.Second); f.seq(id) != before || before == 0 {
				t.Errorf("%s the decision, the root grew from %d to %d records", when, before, f.seq(id))
			}
		}
		waits := f.awaitWaits(id, 1)
		expectIdle("before")
		f.approve(id, waits...)
		expectIdle("after")
	})
}

func TestWait_ThatExpiresFailsOnlyItsChild(t *testing.T) {
	for _, serves := range []bool{true, false} {
		harness.Virtual(t, func(t testing.TB) {
			f := newTreeFixture(t, psych.Options{Store: harness.NewStore(t), Patience: slowTurn + 2*time.Second}, nil)
			id := f.start("child:leaf:crm__write,child:slow/crm__drop").ID()
			first := f.awaitWaits(id, 1)[0]
			if serves {
				f.claimRuns()
			}
			time.Sleep(slowTurn + 3*time.Second)
			if err := f.Runs().Approve(t.Context(), id, first.CallID, "ann"); !agentrun.IsLate(err) {
				t.Errorf("a late approval gave %v", err)
			}
			if !serves {
				f.resume(id, psych.StateSuspended)
			}
			f.approve(id, f.awaitWaits(id, 1)...)
			text := f.resume(id, journal.StateCompleted).Text
			if got, want := slices.Sorted(slices.Values(f.statuses())), []string{"abandoned", "completed", "completed", "completed"}; !slices.Equal(got, want) ||
				!strings.Contains(text, "leaf did not finish its task (abandoned") || f.server.Ran() != [3]int32{1, 0, 1} {
				t.Errorf("the Runs are %v, the tools ran %v times, and the root read %s", got, f.server.Ran(), text)
			}
		})
	}
}

func TestWait_OfACancelledChildDisappears(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		f := newTreeFixture(t, psych.Options{Store: harness.NewStore(t)}, nil)
		f.claimRuns()
		id := f.start("child:leaf:crm__write/hang,child:crm__drop").ID()
		if err := f.Runs().Cancel(t.Context(), f.awaitWaits(id, 2)[0].Origin.RunID, "ann"); err != nil {
			t.Fatal(err)
		}
		if waits := f.awaitWaits(id, 1); waits[0].Name != "crm__drop" {
			t.Errorf("the root waits for %+v", waits)
		}
	})
}

func TestCrash_AtEachAppendShowsAndReportsEachWaitOnce(t *testing.T) {
	// The first appends only start the children, which TestCrash_AtEachAppendLeavesOneChildPerCall covers.
	for appends, crashed := 7, true; crashed && !t.Failed(); appends++ {
		t.Run(fmt.Sprint(appends), func(t *testing.T) {
			crashed = false
			harness.Virtual(t, func(t testing.TB) {
				shared := harness.NewStore(t)
				store := &crashing{Store: shared, left: appends}
				options := notifying(store)
				options.Store = struct {
					*crashing
					journal.Outbox
				}{store, shared.(journal.Outbox)}
				first := newTreeFixture(t, options, nil)
				_, _ = first.Start(t.Context(), harness.Acme, first.version, "child:crm__write,child:slow/crm__drop") // it may crash here
				time.Sleep(slowTurn + time.Second)
				crashed = store.crashed()
				_ = first.Close(harness.Timeout(t, time.Second)) // it cannot release its Runs

				second := newTreeFixture(t, notifying(shared), nil)
				second.claimRuns()
				runs, err := second.Runs().List(t.Context(), journal.Query{Limit: 10})
				if err != nil {
					t.Fatal(err)
				}
				id, _, _ := strings.Cut(runs[0].RunID, "-")
				second.approve(id, second.awaitWaits(id, 2)...)
				if result, err := second.Wait(harness.Timeout(t, time.Minute), id); result.State != journal.StateCompleted {
					t.Errorf("the root is %+v (%v)", result, err)
				}
				if got := reported(t, shared); !slices.Equal(got, []string{"crm__drop", "crm__write"}) || first.server.Writes.Load() != 1 {
					t.Errorf("the webhook received %v, and the server %d writes", got, first.server.Writes.Load())
				}
			})
		})
	}
}

// forgetful loses the records that wake a parent, as a crash would.
type forgetful struct {
	*postgres.Store
	loses atomic.Bool
}

func (s *forgetful) Append(ctx context.Context, id string, expected int64, records []journal.Record) error {
	if s.loses.Load() && records[0].Entry.Type() == journal.TypeChildChanged {
		return errCrashed
	}
	return s.Store.Append(ctx, id, expected, records)
}

func TestWait_IsDecidedOnAnotherNode(t *testing.T) {
	t.Parallel()
	url := postgrestest.Start(t).Database()
	open := func() *postgres.Store {
		store, err := postgres.Open(t.Context(), url)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = store.Close() })
		return store
	}
	port, store := &paced{lagging: make(chan struct{}), promoted: make(chan struct{})}, &forgetful{Store: open()}
	first, second := newFixtureWithModel(t, port, notifying(store), nil), newFixtureWithModel(t, port, notifying(open()), nil)
	second.claimRuns()
	id := first.start("child:leaf:crm__write+leaf:crm__write,child:<crm__drop,child:>stop").ID()
	second.awaitWaits(id, 2)

	store.loses.Store(true)
	close(port.lagging)
	second.approve(id, second.awaitWaits(id, 3)...)
	harness.Eventually(t, "the approved calls", func() bool { return first.server.Ran() == [3]int32{0, 2, 1} })

	store.loses.Store(false)
	close(port.promoted)
	if result, err := second.Wait(harness.Timeout(t, 2*time.Minute), id); result.Text != "[[[write done] [write done]] [drop done] []]" {
		t.Errorf("the root is %+v (%v)", result, err)
	}
	if got := reported(t, store); !slices.Equal(got, []string{"crm__drop", "crm__write", "crm__write"}) {
		t.Errorf("the webhook received %v", got)
	}
}

func TestChild_WithoutAnswerListsItsWrites(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		f := newTreeFixture(t, psych.Options{Approvals: harness.NoApprovals}, nil)
		text := f.wait(f.start("child:crm__write/silent/silent"), journal.StateCompleted).Text
		if !strings.Contains(text, "gave no answer") || !strings.Contains(text, "\n- crm__write {} (outcome ok)") {
			t.Errorf("the parent read %s", text)
		}
	})
}

func TestChild_AtALimitReturnsItsLastText(t *testing.T) {
	for kind, limits := range map[string]spec.Limits{
		"TurnLimit": {MaxTurns: 2}, "BudgetExceeded": {MaxTokens: 20}, "DeadlineExceeded": {Deadline: slowTurn + time.Second},
	} {
		harness.Virtual(t, func(t testing.TB) {
			f := newTreeFixture(t, psych.Options{}, func(s *spec.Spec) { s.Agents[0].Spec.Limits = limits })
			text := f.wait(f.start("child:slow/crm__read/hang"), journal.StateCompleted).Text
			if !strings.Contains(text, kind) || !strings.HasSuffix(text, "\nso far]") {
				t.Errorf("the parent read %s", text)
			}
		})
	}
}

func TestMaxTokens_StopTheCallsOfATree(t *testing.T) {
	treeOnEachStore(t, func(t testing.TB, options psych.Options) {
		f := newTreeFixture(t, options, func(s *spec.Spec) { s.Limits.MaxTokens = 55 })
		// The children respond one after another. The root uses 10 tokens, and the first two children 20 each, for a
		// call and a final response. The third child's response exceeds the limit, so its call must not start.
		f.wait(f.start("child:slow,child:slow.,child:slow..,child:slow...,child:slow...."), journal.StateFailed)
		if reads := f.server.Ran()[0]; reads != 2 {
			t.Errorf("%d calls started, want 2", reads)
		}
	})
}

func TestMaxTokens_StopAnApprovedCallOfTheRoot(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		f := newTreeFixture(t, psych.Options{Store: harness.NewStore(t)}, func(s *spec.Spec) { s.Limits.MaxTokens = 25 })
		id := f.start("crm__write,child:slow,child:slow,child:hang").ID()
		waits := f.awaitWaits(id, 1)
		time.Sleep(slowTurn + time.Second)
		f.approve(id, waits...)
		if f.resume(id, journal.StateFailed); f.server.Writes.Load() != 0 {
			t.Error("the approved call started")
		}
	})
}

func TestWait_ContinuesWithoutATimerAfterItsDecision(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		f := newTreeFixture(t, psych.Options{Store: harness.NewStore(t)}, nil)
		f.claimRuns()
		id := f.start("child:leaf:crm__write").ID()
		waits := f.awaitWaits(id, 1)
		time.Sleep(time.Second) // the scheduler is idle by then
		f.approve(id, waits...)
		if synctest.Wait(); f.server.Ran() != [3]int32{0, 1, 0} {
			t.Errorf("the tools ran %v times before any time had passed", f.server.Ran())
		}
	})
}

// streaming is like commands, and also streams each response's text.
type streaming struct{ commands }

func (s streaming) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	response, err := s.commands.Generate(ctx, request, onText)
	onText(response.Text)
	return response, err
}

func TestWait_ResumeReceivesOnlyTheRootsTextAfterADecision(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		f := newFixtureWithModel(t, streaming{}, psych.Options{Store: harness.NewStore(t)}, nil)
		f.claimRuns()
		id := f.start("child:leaf:crm__write").ID()
		waits := f.awaitWaits(id, 1)
		time.Sleep(time.Second) // the scheduler is idle by then
		f.approve(id, waits...)
		synctest.Wait() // the tree continues before Resume
		var text strings.Builder
		run, err := f.Resume(t.Context(), id, psych.OnText(func(delta string) { text.WriteString(delta) }))
		if err != nil {
			t.Fatal(err)
		}
		if want := f.wait(run, journal.StateCompleted).Text; text.String() != want || want == "" {
			t.Errorf("OnText received %q, want %q", text.String(), want)
		}
	})
}
