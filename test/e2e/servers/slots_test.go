package servers_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
)

var (
	useA    = harness.Steps("a__id {}")
	useBoth = harness.Steps("a__id {}", "b__id {}")
	// clickA reports the process of a before an approval, and after it.
	clickA = harness.Steps("a__id {}", "a__click {}")
)

// underEachLimit runs a test in virtual time with the given number of slots, as the tenant's limit and as the node's.
func underEachLimit(t *testing.T, slots int, test func(t testing.TB, n *slotNode, setting string), changes ...func(*psych.Options)) {
	t.Parallel()
	for setting, limits := range map[string]slotLimits{
		"max_processes":   {tenant: slots, node: 100},
		"serve.processes": {tenant: 100, node: slots},
	} {
		t.Run(setting, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) { test(t, startSlotNode(t, limits, changes...), setting) })
		})
	}
}

func expectOneProcess(t testing.TB, answer string) {
	t.Helper()
	before, after, _ := strings.Cut(answer, "\n")
	sameSession(t, "the approved call", after, before)
}

func TestSlots_BatchWithTwoServersCompletes(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*psych.Options){
		"durable": func(*psych.Options) {},
		"in memory": func(options *psych.Options) {
			options.Store = nil
			options.Approvals.Always = nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			underEachLimit(t, 8, func(t testing.TB, n *slotNode, _ string) {
				var runs []*psych.Run
				for i := range 24 {
					u := n.user(fmt.Sprint("acme/user", i), "a b")
					run, err := n.runtime.Start(t.Context(), u.scope, u.version, useBoth)
					testfail.On(t, err)
					runs = append(runs, run)
				}
				ctx := harness.Timeout(t, 10*time.Minute)
				for _, run := range runs {
					if result, err := n.runtime.Wait(ctx, run.ID()); result.State != journal.StateCompleted {
						t.Fatalf("a Run is %q: %v", result.State, err)
					}
				}
				if got := n.started(); got != 2*len(runs) {
					t.Errorf("%d Runs started %d processes", len(runs), got)
				}
			}, change)
		})
	}
}

func TestSlots_NewcomerHoldsNothingWhileApprovalsAreOpen(t *testing.T) {
	underEachLimit(t, 3, func(t testing.TB, n *slotNode, setting string) {
		u := n.user("acme/ann", "a:conversation b")
		cards := []string{u.held(u.send("", clickA)), u.held(u.send("", clickA))}
		newcomer := n.user("acme/bob", "a:conversation b")
		waiting := newcomer.send("", useBoth)
		time.Sleep(2 * time.Minute)
		if because := newcomer.lastRetry(waiting); !strings.Contains(because, setting) || n.started() != 3 {
			t.Errorf("%d processes were started, and the newcomer waits because %q", n.started(), because)
		}

		// The newcomer cannot fit before an approval, so the last slot is not reserved for it.
		single := n.user("acme/cy", "c:run")
		single.answerWithin(10*time.Second, single.send("", harness.Steps("c__id {}")))
		for _, card := range cards {
			expectOneProcess(t, u.approve(card))
		}
		newcomer.answerWithin(3*time.Minute, waiting)
	})
}

// keepBusy starts a Run of 20 seconds every 7 seconds, for the users in turn, until the test ends.
func keepBusy(t testing.TB, users ...chatUser) {
	var sending sync.WaitGroup
	t.Cleanup(sending.Wait)
	sending.Go(func() {
		for i := 0; backoff.Sleep(t.Context(), 7*time.Second) == nil; i++ {
			u := users[i%len(users)]
			_, err := u.runtime.Admit(context.WithoutCancel(t.Context()), u.scope, u.version, harness.Steps("a__work {}"))
			testfail.Note(t, err)
		}
	})
}

func TestSlots_SmallRunsDoNotStarveLargeOne(t *testing.T) {
	t.Parallel()
	for _, server := range []string{"a", "a:run", "a:conversation"} {
		t.Run(server, func(t *testing.T) {
			underEachLimit(t, 3, func(t testing.TB, n *slotNode, setting string) {
				if setting == "max_processes" {
					keepBusy(t, n.user("acme/bob", server), n.user("acme/cy", server))
				} else {
					keepBusy(t, n.user("globex/bob", server), n.user("initech/cy", server))
				}
				time.Sleep(40 * time.Second)
				u := n.user("acme/ann", "a b c")
				u.answerWithin(6*time.Minute, u.send("", useBoth))
			})
		})
	}
}

func TestSlots_WaitingRunKeepsSharedProcess(t *testing.T) {
	underEachLimit(t, 2, func(t testing.TB, n *slotNode, _ string) {
		holder := n.user("acme/bob", "a:run")
		card := holder.held(holder.send("", clickA))
		u := n.user("acme/ann", "a")
		process := u.answer(u.send("", useA))
		waiting := n.user("acme/ann", "a b").send("", useA)
		time.Sleep(5 * sessionIdle)
		holder.approve(card)
		sameSession(t, "the waiting Run", u.answerWithin(time.Minute, waiting), process)

		time.Sleep(3 * sessionIdle)
		if u.answer(u.send("", useA)) == process {
			t.Error("the process has not expired after the wait")
		}
	}, func(options *psych.Options) { options.MCP.IdleClose = sessionIdle })
}

func TestSlots_OlderOfTwoPartialRunsKeepsItsProcess(t *testing.T) {
	underEachLimit(t, 2, func(t testing.TB, n *slotNode, _ string) {
		older := n.user("acme/ann", "a")
		process := older.answer(older.send("", useA))
		younger := n.user("acme/bob", "a")
		younger.answer(younger.send("", harness.Steps("a__work {}"))) // so the older Run's process is idle first
		first := n.user("acme/ann", "a b").send("", useA)
		time.Sleep(time.Second)
		second := n.user("acme/bob", "a b").send("", useA)
		sameSession(t, "the older Run", older.answerWithin(2*time.Minute, first), process)
		younger.answerWithin(2*time.Minute, second)
	})
}

func TestSlots_ApprovedRunTakesIdleProcessOfSmallerTenant(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		n := startSlotNode(t, slotLimits{tenant: 3, node: 3})
		u := n.user("acme/ann", "a:run b")
		card := u.held(u.send("", clickA))
		u.held(u.send("", clickA))
		other := n.user("globex/bob", "a")
		other.answer(other.send("", useA))
		time.Sleep(time.Minute)
		expectOneProcess(t, u.approve(card))
	})
}

func TestSlots_SpecThatCanNeverFit(t *testing.T) {
	underEachLimit(t, 2, func(t testing.TB, n *slotNode, setting string) {
		u := n.user("acme/ann", "a b c")
		_, err := n.runtime.Wait(harness.Timeout(t, 5*time.Second), u.send("", useA))
		want := "3 stdio processes at the same time, but " + setting + " is 2"
		if failure.KindOf(err) != failure.KindSpecInvalid || !strings.Contains(err.Error(), want) || n.started() != 0 {
			t.Errorf("%d processes were started, and the error is %v", n.started(), err)
		}

		u = n.user("acme/ann", "a? c? b")
		result := u.await(u.send("", useBoth), journal.StateCompleted)
		if strings.Count(result.Text, "#") != 2 || len(result.WarningDetails) != 1 {
			t.Fatalf("with optional servers: %+v", result)
		}
		if got := result.WarningDetails[0]; got.Code != "server_unavailable" || got.Subject != "c" || !strings.Contains(result.Warnings[0], want) {
			t.Errorf("the warning is %+v", got)
		}
	})
}

func TestSlots_StartedRunOutlastsLoweredLimit(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		n := startSlotNode(t, slotLimits{tenant: 2, node: 100}, func(options *psych.Options) { options.MCP.IdleClose = sessionIdle })
		u := n.user("acme/ann", "a:run b")
		card := u.held(u.send("", clickA))
		testfail.On(t, n.runtime.SetTenants(slotTenants(1)))
		time.Sleep(2 * sessionIdle)
		time.AfterFunc(10*time.Second, func() { testfail.Note(t, n.runtime.SetTenants(slotTenants(2))) })
		expectOneProcess(t, u.approve(card))
		if because := u.lastRetry(card); !strings.Contains(because, "max_processes (1)") {
			t.Errorf("the Run waited because %q", because)
		}
	})
}

func TestSlots_RunTakesSlotOfServerThatItLeavesOut(t *testing.T) {
	underEachLimit(t, 1, func(_ testing.TB, n *slotNode, _ string) {
		earlier := n.user("acme/ann", "b")
		earlier.answer(earlier.send("", harness.Steps("b__id {}")))
		u := n.user("acme/ann", "a b?")
		u.answerWithin(2*time.Minute, u.send("", useA))
	})
}

// A suspended Run has no actor, so the limiter does not learn of its cancellation.
func TestSlots_CancelledSuspendedRunFreesItsSlot(t *testing.T) {
	t.Parallel()
	for _, server := range []string{"a:run", "a:conversation"} {
		t.Run(server, func(t *testing.T) {
			underEachLimit(t, 2, func(t testing.TB, n *slotNode, _ string) {
				holder := n.user("acme/bob", server)
				card := holder.held(holder.send("", clickA))
				testfail.On(t, n.runtime.Runs().Cancel(t.Context(), card, "bob"))
				u := n.user("acme/ann", "a b")
				u.answerWithin(3*time.Minute, u.send("", useBoth))
			}, func(options *psych.Options) { options.MCP.IdleClose = time.Hour })
		})
	}
}
