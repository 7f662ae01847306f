package queue

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

const (
	largeRefund = `refund {"amount":200}`
	slowRefund  = `refund {"amount":50}`
	smallRefund = `refund {"amount":1}`
)

// outage is a step at which the model fails until it has recovered.
const outage = "fail_ModelError {}"

func viaClerk(script string) string { return steps(fmt.Sprintf(`clerk {"task":%q}`, script)) }

func TestWorker_RetriesOncePerDelivery(t *testing.T) {
	t.Parallel()
	nettest.Virtual(t, func(t testing.TB) {
		d := newDesk(t, psych.Options{Approvals: noApprovals})
		job := newJob(steps(largeRefund, outage))
		got := []string{d.deliver(job), d.deliver(job)}
		d.recovered.Store(true)
		d.changeSpec(func(s *spec.Spec) { s.Instructions = "The Spec has changed since the first delivery." })
		wantSteps(t, append(got, d.deliver(job), d.deliver(job)),
			"ModelError; 1 runs refunded 200", "ModelError; 2 runs refunded 200",
			"acknowledged; 3 runs refunded 200", "acknowledged; 3 runs refunded 200")
	})
}

func TestWorker_RetriesOnlyTransientKinds(t *testing.T) {
	t.Parallel()
	source, err := os.ReadFile(testenv.Path("failure/kind.go"))
	testfail.On(t, err)
	kinds := regexp.MustCompile(`Kind = "(\w+)"`).FindAllStringSubmatch(string(source), -1)
	if len(kinds) < 30 {
		t.Fatalf("found only %d kinds", len(kinds))
	}
	for _, match := range kinds {
		kind := match[1]
		want := "escalated " + kind + "; 1 runs refunded 1"
		switch kind {
		case "McpServerUnreachable", "ModelError", "Busy", "Internal":
			want = kind + "; 4 runs refunded 1"
		case "DeadlineExceeded":
			want = "escalated DeadlineExceeded; 3 runs refunded 1"
		}
		nettest.Virtual(t, func(t testing.TB) {
			d := newDesk(t, psych.Options{Approvals: noApprovals})
			job := newJob(steps(smallRefund, "fail_"+kind+" {}"))
			for attempt := range 4 {
				job.Attempt = attempt + 1 // also after an escalation, as if the queue had lost it
				d.attempt(t.Context(), job)
			}
			wantSteps(t, []string{d.describe(job)}, want)
		})
	}
}

func TestWorker_EscalatesARunsOwnLimits(t *testing.T) {
	t.Parallel()
	for want, limit := range map[string]func(*spec.Spec){
		"escalated TurnLimit; 1 runs refunded 3":      func(s *spec.Spec) { s.Limits.MaxTurns = 3 },
		"escalated BudgetExceeded; 1 runs refunded 0": func(s *spec.Spec) { s.Limits.MaxTokens = 50 },
	} {
		nettest.Virtual(t, func(t testing.TB) {
			d := newDesk(t, psych.Options{Approvals: noApprovals})
			d.changeSpec(limit)
			job := newJob(steps(slices.Repeat([]string{smallRefund}, 100)...))
			job.Attempt = 25
			wantSteps(t, []string{d.deliver(job)}, want)
		})
	}
}

func TestWorker_EscalatesAFailedRunThatHasOutput(t *testing.T) {
	t.Parallel()
	for kind, limits := range map[string]spec.Limits{"TurnLimit": {MaxTurns: 1, WrapUp: true}, "BudgetExceeded": {MaxTokens: 150}} {
		nettest.Virtual(t, func(t testing.TB) {
			d := newDesk(t, psych.Options{Approvals: noApprovals})
			d.changeSpec(func(s *spec.Spec) {
				s.Limits = limits
				s.OutputSchema = `{"type":"object"}`
			})
			outcome := d.deliver(newJob(steps(smallRefund)))
			result, _ := d.runtime.Wait(t.Context(), d.settledRuns()[0].RunID)
			wantSteps(t, []string{outcome, string(result.Output)}, "escalated "+kind+"; 1 runs refunded 1", finalAnswer)
		})
	}
}

func TestWorker_EscalatesAJobThatComesBackAfterItWasGivenUp(t *testing.T) {
	t.Parallel()
	nettest.Virtual(t, func(t testing.TB) {
		d := newDesk(t, psych.Options{})
		job := newJob("hang")
		for range 4 { // the job's own timeouts are not those of its Run
			d.attempt(timeout(t, time.Second), job)
		}
		testfail.On(t, GiveUp(t.Context(), d.runtime, &job.Job))
		wantSteps(t, []string{d.deliver(job), fmt.Sprint("attempt ", job.Attempt)}, "escalated Cancelled; 1 runs refunded 0", "attempt 5")
	})
}

func TestWorker_NeedsTheEarlierAttemptsOfAJobThatComesBack(t *testing.T) {
	t.Parallel()
	nettest.Virtual(t, func(t testing.TB) {
		d := newDesk(t, psych.Options{Approvals: noApprovals})
		job := newJob(steps(smallRefund, outage))
		d.deliver(job)
		d.deliver(job)
		d.recovered.Store(true)
		fromOne := newJob(job.Text)
		wantSteps(t, []string{d.deliver(fromOne), d.deliver(job)}, "ModelError; 2 runs refunded 1", "acknowledged; 3 runs refunded 1")
	})
}

func TestWorker_EscalatesAFailedRunWithALostWrite(t *testing.T) {
	t.Parallel()
	nettest.Virtual(t, func(t testing.TB) {
		d := newDesk(t, psych.Options{Approvals: noApprovals})
		job := newJob(steps(`refund {"amount":13}`, outage))
		wantSteps(t, []string{d.deliver(job), d.deliver(job)}, "escalated refund; 1 runs refunded 13", "escalated refund; 1 runs refunded 13")
	})
}

func TestWorker_WaitsUntilTheBudgetResets(t *testing.T) {
	t.Parallel()
	nettest.Virtual(t, func(t testing.TB) {
		time.Sleep(24*time.Hour - time.Minute) // before the runtime starts, so that it does not poll for a day
		budget := model.Budget{PerUser: model.UserBudget{Daily: model.Allowance{MaxTokens: new(int64(50))}}}
		d := newDesk(t, psych.Options{Approvals: noApprovals, Tenants: map[string]psych.Tenant{"*": {Budget: budget}}})
		job := newJob(steps(largeRefund))
		got := []string{d.deliver(job), d.deliver(job)}
		time.Sleep(2 * time.Minute)
		wantSteps(t, append(got, d.deliver(job)),
			"deferred until Jan 2 00:01; 1 runs refunded 200", "deferred until Jan 2 00:01; 1 runs refunded 200",
			"acknowledged; 2 runs refunded 200")
	})
}

func TestWorker_NeverRetriesAProvidersStop(t *testing.T) {
	t.Parallel()
	script := steps(smallRefund, "halt {}", smallRefund)
	for text, want := range map[string]string{
		script:           "escalated ModelError; 1 runs refunded 1",
		viaClerk(script): "escalated ModelError; 2 runs refunded 1",
	} {
		nettest.Virtual(t, func(t testing.TB) {
			d := newDesk(t, psych.Options{Approvals: noApprovals})
			job := newJob(text)
			first := d.deliver(job)
			d.recovered.Store(true)
			job.Attempt++ // as after a crash before the queue has stored the escalation
			wantSteps(t, []string{first, d.deliver(job)}, want, want)
		})
	}
}

func TestWorker_NoticesAFailureAfterAnApproval(t *testing.T) {
	t.Parallel()
	nettest.Virtual(t, func(t testing.TB) {
		d := newDesk(t, psych.Options{})
		job := newJob(steps(largeRefund, outage))
		got := []string{d.deliver(job), d.deliver(job)}
		testfail.On(t, d.runtime.AsApprover(bob).Approve(t.Context(), d.settledRuns()[0].RunID, ""))
		wantSteps(t, append(got, d.deliver(job)),
			"deferred until Jan 1 00:01; 1 runs refunded 0", "deferred until Jan 1 00:01; 1 runs refunded 0", "ModelError; 1 runs refunded 200")
	})
}

func TestWorker_EscalatesAnExpiredApproval(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		steps(largeRefund):           "escalated DeadlineExceeded; 1 runs refunded 0",
		viaClerk(steps(largeRefund)): "escalated a sub-agent; 2 runs refunded 0",
	} {
		nettest.Virtual(t, func(t testing.TB) {
			d := newDesk(t, psych.Options{Patience: 30 * time.Second})
			job := newJob(text)
			d.deliver(job)
			time.Sleep(time.Minute)
			wantSteps(t, []string{d.deliver(job)}, want)
		})
	}
}

func TestWorker_CancelsTheNewestRunOfAJobThatIsGivenUp(t *testing.T) {
	t.Parallel()
	nettest.Virtual(t, func(t testing.TB) {
		d := newDesk(t, psych.Options{Approvals: noApprovals})
		job := newJob(steps(outage, slowRefund, smallRefund))
		discard := func() string {
			job.outcome = "given up"
			testfail.On(t, GiveUp(t.Context(), d.runtime, &job.Job))
			time.Sleep(10 * time.Second)
			return d.describe(job)
		}
		got := []string{discard()} // it was never admitted

		got = append(got, d.deliver(job), discard()) // its Run has failed

		d.recovered.Store(true)
		d.attempt(timeout(t, 2*time.Second), job) // the retry is in its slow refund
		other, err := d.runtime.As(ann).Admit(t.Context(), d.version, steps())
		testfail.On(t, err)
		_, err = d.runtime.Wait(t.Context(), other)
		testfail.On(t, err)
		wantSteps(t, append(got, discard(), discard(), fmt.Sprint("attempt ", job.Attempt)),
			"given up; 0 runs refunded 0", "ModelError; 1 runs refunded 0", "given up; 1 runs refunded 0",
			"escalated refund; 3 runs refunded 50", "escalated refund; 3 runs refunded 50", "attempt 3")
	})
}

func TestWorker_ShutsDownWithoutLosingAWriteOrAnAttempt(t *testing.T) {
	t.Parallel()
	nettest.Virtual(t, func(t testing.TB) {
		options := psych.Options{Store: newStore(t), Approvals: noApprovals}
		old := newDesk(t, options)
		job := newJob(steps(slowRefund, slowRefund, slowRefund))
		ctx, cancel := context.WithCancel(t.Context())
		queue := &fakeQueue{cancel: cancel}
		queue.jobs.Go(func() { old.attempt(ctx, job) })
		id := old.settledRuns()[0].RunID
		testfail.On(t, ShutDown(timeout(t, 7*time.Second), queue, old.runtime))
		got := []string{old.describe(job)}

		next := newDesk(t, options)
		result, err := next.runtime.Wait(t.Context(), id)
		testfail.On(t, err)
		wantSteps(t, append(got, string(result.State), next.deliver(job), fmt.Sprint("attempt ", job.Attempt)),
			"deferred until Jan 1 00:00; 1 runs refunded 50", "completed", "acknowledged; 1 runs refunded 100", "attempt 1")
	})
}

// crashDuring starts a job in a process that dies two seconds later.
func crashDuring(t testing.TB, options psych.Options, job *testJob) {
	store := &crashingStore{Store: options.Store}
	options.Store = store
	d := newDesk(t, options)
	d.attempt(timeout(t, 2*time.Second), job)
	store.crashed.Store(true)
	_ = d.runtime.Close(timeout(t, time.Second)) // it cannot release its Run
}

func TestWorker_RepeatsNoRefundAfterACrash(t *testing.T) {
	t.Parallel()
	const lost, reworded, otherOrder = `refund {"order":7,"amount":50}`, `refund {"order":7,"amount":49}`, `refund {"order":8,"amount":2}`
	for _, test := range []struct {
		rules      []approval.Rule
		next, want string
	}{
		{nil, reworded, "escalated refund; 1 runs refunded 0"},
		{nil, otherOrder, "escalated refund; 1 runs refunded 0"},
		{[]approval.Rule{AfterUnknown}, reworded, "escalated refund; 1 runs refunded 0"},
		{[]approval.Rule{AfterUnknown}, otherOrder, "escalated refund; 1 runs refunded 2"},
	} {
		nettest.Virtual(t, func(t testing.TB) {
			options := psych.Options{Store: newStore(t), Approvals: noApprovals}
			options.Approvals.Custom = test.rules
			job := newJob(steps(lost, test.next))
			crashDuring(t, options, job)
			wantSteps(t, []string{newDesk(t, options).deliver(job)}, test.want)
		})
	}
}
