//testenv:race

package runs_test

import (
	"context"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/faults"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
)

// heldJump returns a plan that moves the clock to the next day as soon as it is released.
func heldJump(t testing.TB) *faults.Plan {
	plan := faults.New(t, faults.Replay("seed 1\njump clock Now #1 25h"))
	plan.Hold()
	return plan
}

func TestJump_ResetsDailyTotals(t *testing.T) {
	t.Parallel()
	rules := harness.NoApprovals
	rules.Custom = []approval.Rule{{Name: "one-a-day", Tools: []string{"refund"}, Then: journal.VerdictDeny, Total: &approval.Total{Max: new(1.0), Period: "day", Per: "user"}}}
	for _, input := range []string{refundScript, delegateScript} {
		harness.Virtual(t, func(t testing.TB) {
			plan := heldJump(t)
			d := newHandleDesk(t, psych.Options{Approvals: rules, Faults: plan})
			for i, want := range []int64{200, 200, 400, 400} {
				if i == 2 {
					plan.Release()
				}
				if _, result, err := d.run(d.runtime.As(harness.Acme), input); err != nil || d.refunded.Load() != want {
					t.Errorf("after Run %d, %d is refunded, want %d; it responded %q: %v", i+1, d.refunded.Load(), want, result.Text, err)
				}
			}
		})
	}
}

func TestJump_ResetsDailyBudgets(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		plan := heldJump(t)
		d := newHandleDesk(t, psych.Options{Tenants: perUserTokens(50), Faults: plan})
		ann := d.runtime.As(harness.Acme)
		for range 2 {
			if budget, err := ann.Budget(t.Context()); err != nil || budget.Daily.Used.Tokens != 0 {
				t.Errorf("the day starts with %+v: %v", budget.Daily, err)
			}
			_, _, err := d.run(ann, "hello")
			check(t, err)
			_, _, err = d.run(ann, "hello again")
			wantFailureOf(t, err, failure.KindBudgetExceeded)
			plan.Release()
		}
	})
}

func TestJump_LeavesApprovalsAndQueuedMessagesWorking(t *testing.T) {
	t.Parallel()
	for _, input := range []string{refundScript, delegateScript} {
		harness.Virtual(t, func(t testing.TB) {
			plan := heldJump(t)
			plan.Release()
			d := newHandleDesk(t, psych.Options{Faults: plan})
			ann := d.runtime.As(harness.Acme)
			id, _, _ := d.run(ann, input)
			queued, err := ann.Send(t.Context(), id, d.version, "thanks")
			check(t, err)
			check(t, d.runtime.AsApprover(bobScope).Approve(t.Context(), id, ""))
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			if result, err := ann.Wait(ctx, queued); err != nil || !strings.Contains(result.Text, "refunded") {
				t.Errorf("the queued message got the response %q: %v", result.Text, err)
			}
		})
	}
}
