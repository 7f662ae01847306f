package queue

import (
	"context"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/sandbox"
	"github.com/psych-systems/psych-go/spec"
)

const rejectedRefund = `refund {"amount":0}`

func refundJob(text string) *testJob {
	job := newJob(text)
	job.RequiredTool = "refund"
	return job
}

// refundingSandbox takes a program's code as an amount, refunds it, and ignores the result.
type refundingSandbox struct{}

func (refundingSandbox) Usable(context.Context) error { return nil }

func (refundingSandbox) Run(ctx context.Context, program sandbox.Program, ask func(sandbox.Call)) (sandbox.Result, error) {
	waiting, stop := context.WithCancel(ctx)
	defer stop()
	ask(sandbox.Call{N: 1, Name: "refund", Arguments: []byte(`{"amount":` + program.Code + `}`), Answer: func(sandbox.Answer) { stop() }})
	<-waiting.Done()
	return sandbox.Result{}, nil
}

func TestWorker_AcknowledgesOnlyAfterTheRequiredTool(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		job  *testJob
		want string
	}{
		"no required tool":          {newJob(steps(rejectedRefund)), "acknowledged; 1 runs refunded 0"},
		"never called":              {refundJob(steps()), "escalated as not done; 1 runs refunded 0"},
		"rejected":                  {refundJob(steps(rejectedRefund)), "escalated as not done; 1 runs refunded 0"},
		"refused":                   {refundJob(steps("refund {}")), "escalated as not done; 1 runs refunded 0"},
		"among failures":            {refundJob(steps("refund {}", smallRefund, rejectedRefund)), "acknowledged; 1 runs refunded 1"},
		"beside an unknown outcome": {refundJob(steps(smallRefund, `refund {"amount":13}`)), "escalated refund; 1 runs refunded 14"},
		"in a sub-agent":            {refundJob(viaClerk(steps(smallRefund))), "acknowledged; 2 runs refunded 1"},
		"rejected in a sub-agent":   {refundJob(viaClerk(steps(rejectedRefund))), "escalated as not done; 2 runs refunded 0"},
		"in a program":              {refundJob(steps(`run_code {"code":"1"}`)), "acknowledged; 1 runs refunded 1"},
		"rejected in a program":     {refundJob(steps(`run_code {"code":"0"}`)), "escalated as not done; 1 runs refunded 0"},
	} {
		t.Run(name, func(t *testing.T) {
			nettest.Virtual(t, func(t testing.TB) {
				d := newDesk(t, psych.Options{Approvals: noApprovals, Sandbox: refundingSandbox{}})
				d.changeSpec(func(s *spec.Spec) { s.CodeExecution = &spec.CodeExecution{} })
				wantSteps(t, []string{d.deliver(test.job), d.deliver(test.job)}, test.want, test.want)
			})
		})
	}
}

func TestWorker_FindsTheRequiredToolBeforeAndInARetry(t *testing.T) {
	t.Parallel()
	_, clerkRefund, _ := strings.Cut(viaClerk(steps(smallRefund)), "\n")
	for _, text := range []string{steps(smallRefund, outage), steps(outage, smallRefund), steps(clerkRefund, outage), steps(outage, clerkRefund)} {
		nettest.Virtual(t, func(t testing.TB) {
			d := newDesk(t, psych.Options{Approvals: noApprovals})
			job := refundJob(text)
			d.deliver(job)
			first := job.outcome
			d.recovered.Store(true)
			d.deliver(job)
			wantSteps(t, []string{first, job.outcome}, "ModelError", "acknowledged")
		})
	}
}

func TestWorker_IgnoresTheCallsOfOtherJobs(t *testing.T) {
	t.Parallel()
	nettest.Virtual(t, func(t testing.TB) {
		d := newDesk(t, psych.Options{Approvals: noApprovals})
		d.deliver(refundJob(steps(smallRefund)))
		for scope, id := range map[psych.Scope]string{ann: "2", bob: "1", {Tenant: "acme"}: "1", {Tenant: "globex", Principal: "ann"}: "1"} {
			job := refundJob(steps())
			job.Scope = scope
			job.ID = id
			d.deliver(job)
			wantSteps(t, []string{job.outcome}, "escalated as not done")
		}
	})
}

func TestWorker_FindsTheRequiredToolOnALaterPage(t *testing.T) {
	t.Parallel()
	nettest.Virtual(t, func(t testing.TB) {
		d := newDesk(t, psych.Options{Approvals: noApprovals})
		job := refundJob(steps(smallRefund))
		d.deliver(job)
		for range journal.DefaultLimit {
			_, err := d.runtime.As(ann).Admit(t.Context(), d.version, steps(), psych.Metadata(map[string]string{"job": job.ID}))
			testfail.On(t, err)
		}
		d.deliver(job)
		wantSteps(t, []string{job.outcome}, "acknowledged")
	})
}
