package agentrun

import (
	"cmp"
	"context"
	"encoding/json"
	"math"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/core/waitkind"
	"github.com/psych-systems/psych-go/internal/core/wakeup"
	"github.com/psych-systems/psych-go/internal/engine/scheduler"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// Recorder records decisions without checking a role. [Service.Decide] uses it after its checks. psych.Runs, the command line
// and evaluations use it directly, because a user who can open the store needs no role.
type Recorder struct {
	Store journal.Store
	// Scheduler is the scheduler of this process's runtime. It is nil if the process has only opened the store, without
	// a runtime.
	Scheduler *scheduler.Scheduler
	// By is the name of the user that is recorded as having made each decision.
	By string
	// Caller is the Scope of By, if it is known.
	Caller messages.Scope
	// backend replaces By in a decision that has a DecidedBy. It is the token's own name.
	backend string
	// Checks is applied to each decision, for example to the arguments that an approver has edited.
	Checks runstore.DecisionChecks
	// Resumes means that the program will call psych.Runtime.Resume right after each decision. The scheduler then keeps
	// the Run's streamed text for that call's callbacks, and briefly delays notifying other processes that they may
	// claim the Run.
	Resumes bool
	// watches is [Service.Watches].
	watches bool
}

// Recorder returns a [Recorder] for a program that may resume each Run itself after a decision, as the terminal chat does.
func (r Runs) Recorder(by string) Recorder {
	recorder := Recorder{Store: r.store, By: by, backend: by, Resumes: true}
	if r.engine != nil {
		recorder.Scheduler = r.engine.Scheduler
		recorder.Checks = runstore.DecisionChecks{Gate: r.engine.Gate, Policy: r.engine.Policy}
	}
	return recorder
}

// Record records decisions on a Run in order, and notifies the schedulers once at the end. A decision may come too
// late, because its wait was decided by someone else or has expired. Record then continues with the others, and returns
// that error at the end; see [IsLate]. Any other error stops it. If one of several decisions is invalid, none
// is recorded.
func (r Recorder) Record(ctx context.Context, id string, decisions ...Decision) (late error) {
	if len(decisions) > 1 {
		if err := r.checkAll(ctx, id, decisions); err != nil {
			return err
		}
	}
	store := r.Store
	if r.Resumes {
		store = wakeup.ExpectResume(ctx, store)
	}
	if r.watches {
		store = wakeup.ExpectWatch(ctx, store)
	}
	store, release := wakeup.Hold(ctx, store)
	defer release()
	for _, d := range decisions {
		err := r.record(ctx, store, id, d)
		if err != nil && !IsLate(err) {
			return err
		}
		late = cmp.Or(late, err)
	}
	return late
}

func (r Recorder) checkAll(ctx context.Context, id string, decisions []Decision) error {
	var made []approval.Decision
	for _, d := range decisions {
		if d.Action != waitkind.Cancel {
			made = append(made, r.convert(d))
		}
	}
	return runstore.CheckDecisions(ctx, r.Store, id, made, r.Checks)
}

func (r Recorder) record(ctx context.Context, store journal.Store, id string, d Decision) error {
	if err := d.Validate(); err != nil {
		return err
	}
	switch d.Action {
	case waitkind.Cancel:
		return r.Cancel(ctx, id)
	case waitkind.Return, waitkind.Fail:
		summary, err := runstore.Summarize(ctx, store, id)
		if err != nil {
			return err
		}
		if call := summary.Call(d.CallID); call == nil || call.Wait == nil || !call.Wait.ForClient() {
			return Invalid("run %s does not wait for the result of call %q", id, d.CallID)
		}
		if d.Unknown {
			return runstore.ReturnUnknown(ctx, store, id, d.CallID, r.By, d.Result)
		}
		d.Seen = cmp.Or(d.Seen, summary.Seq)
	case waitkind.Approve, waitkind.Deny, waitkind.Answer, waitkind.Decline:
	default:
		return Invalid("the action %q cannot be recorded", d.Action)
	}
	checks := r.Checks
	checks.Sent = d.sent
	return runstore.Decide(ctx, store, id, r.convert(d), checks)
}

// Cancel records the cancellation of a Run, and notifies the process that executes it. It fails with
// [failure.InvalidArguments] if the Run has already finished.
func (r Recorder) Cancel(ctx context.Context, id string) error {
	if err := runstore.RequestCancel(ctx, r.Store, id, journal.CancelRequested{By: r.By, ByTenant: r.Caller.Tenant}); err != nil {
		return err
	}
	if r.Scheduler == nil || r.Store.Durable() {
		return nil
	}
	// With a durable store, the scheduler learns of cancellations from the store. With any other, it must be notified
	// directly, once for the Run and once for each sub-agent that is being cancelled.
	cancelling, err := r.Store.Runs(context.WithoutCancel(ctx), journal.Query{Status: journal.StatusCancelling, Limit: math.MaxInt32})
	for _, run := range cancelling {
		if runstore.InTree(id, run.RunID) {
			r.Scheduler.Cancel(run.RunID)
		}
	}
	return runstore.Failure(err)
}

// convert returns a decision in the form that [runstore.Decide] records. The result of a client's tool is stored as the
// answer to an input request.
func (r Recorder) convert(d Decision) approval.Decision {
	made := approval.Decision{
		Reason:  journal.ReasonInput,
		CallID:  d.CallID,
		Seen:    d.Seen,
		By:      r.By,
		Caller:  r.Caller,
		Relayed: d.Relayed,
		Series:  d.Series,
	}
	if d.DecidedBy != "" {
		made.By = r.backend
		made.DecidedBy = d.DecidedBy
	}
	switch d.Action {
	case waitkind.Approve:
		made.Reason = journal.ReasonApproval
		made.Approved = true
		made.Arguments = d.Arguments
	case waitkind.Deny:
		made.Reason = journal.ReasonApproval
		made.Why = d.Why
	case waitkind.Answer:
		made.Approved = true
		made.Answer = d.Answer
	case waitkind.Return, waitkind.Fail:
		type object = map[string]any
		made.Approved = true
		made.Context = d.Context
		made.Answer, _ = json.Marshal(object{"result": object{"action": "accept", "content": object{"text": d.Result, "failed": d.Action == waitkind.Fail}}})
	default:
	}
	return made
}
