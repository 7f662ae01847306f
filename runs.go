package psych

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"iter"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/runmeta"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/core/wakeup"
	"github.com/psych-systems/psych-go/internal/storage/runindex"
	"github.com/psych-systems/psych-go/internal/storage/runstore"
	"github.com/psych-systems/psych-go/journal"
)

// Runs reads and manages the Runs in a store, whichever process executes them. It does not
// need a runtime; see [NewRuns]. Its methods reach the Runs of every tenant, so act for a user with [Runtime.As].
type Runs struct {
	store    journal.Store
	features storeext.Features
	// runtime is nil for the result of [NewRuns].
	runtime *Runtime
}

// NewRuns returns the Runs of a store.
func NewRuns(store journal.Store) Runs { return Runs{store: store, features: storeext.Resolve(store)} }

// Runs returns the Runs in this runtime's store.
func (r *Runtime) Runs() Runs { return Runs{r.store, r.features, r} }

// Store returns the underlying store, possibly in wrappers that have an Unwrap method.
func (r Runs) Store() journal.Store { return r.store }

// List lists Runs, newest first.
func (r Runs) List(ctx context.Context, query journal.Query) ([]journal.Summary, error) {
	found, err := r.store.Runs(ctx, query)
	return found, storeError(ctx, err)
}

// Search lists the Runs that match filter, newest first. The store must implement
// [journal.Searcher], as the built-in stores do.
func (r Runs) Search(ctx context.Context, filter journal.Filter) ([]journal.RunInfo, error) {
	found, err := filtered(ctx, r, filter, func() ([]journal.RunInfo, error) { return r.features.Searcher.Search(ctx, filter) })
	for i := range found {
		found[i].Metadata = runmeta.WithoutBody(found[i].Metadata)
	}
	return found, err
}

// Conversations lists conversations; see [journal.Searcher].
func (r Runs) Conversations(ctx context.Context, filter journal.Filter) ([]journal.Conversation, error) {
	return filtered(ctx, r, filter, func() ([]journal.Conversation, error) { return r.features.Searcher.Conversations(ctx, filter) })
}

// Stats totals Runs by start time; see [journal.Searcher].
func (r Runs) Stats(ctx context.Context, filter journal.Filter, step time.Duration) ([]journal.Bucket, error) {
	return filtered(ctx, r, filter, func() ([]journal.Bucket, error) { return r.features.Searcher.Stats(ctx, filter, step) })
}

// Groups totals the stored Runs by Version or by user; see [journal.Grouper]. For example, this compares the Versions
// of one Spec:
//
//	versions, err := runtime.Runs().Groups(ctx, journal.Filter{Spec: "support"}, journal.ByVersion)
func (r Runs) Groups(ctx context.Context, filter journal.Filter, by journal.Grouping) ([]journal.Group, error) {
	return filtered(ctx, r, filter, func() ([]journal.Group, error) { return r.features.Grouper.Groups(ctx, filter, by) })
}

// filtered runs a query, unless the store would ignore a part of its filter.
func filtered[T any](ctx context.Context, r Runs, filter journal.Filter, query func() ([]T, error)) ([]T, error) {
	if err := r.features.CheckFilter(filter); err != nil {
		return nil, err
	}
	found, err := query()
	return found, storeError(ctx, err)
}

// Records returns a Run's records after a sequence number; pass 0 for all records. It does not check the owner; pass an
// ID from a request to [User.Find] first. It fails with [failure.InvalidArguments] for a Run that is not in the store. It
// loads all records with their full results into memory, whereas [Runs.Follow] holds one page at a time.
func (r Runs) Records(ctx context.Context, id string, after int64) ([]journal.Record, error) {
	records, err := runstore.Records(ctx, r.store, id, after)
	return records, blameContext(ctx, err)
}

// Follow yields a Run's records after a sequence number as they are written. It does not check the owner; pass an ID from
// a request to [User.Find] first. It stops when the Run finishes, when ctx is done, or after yielding an error. It polls
// the store, so prefer it to [Runtime.Follow] only in a process that has no runtime; see [NewRuns].
func (r Runs) Follow(ctx context.Context, id string, after int64) iter.Seq2[journal.Record, error] {
	return runstore.Follow(ctx, r.store, id, after, journal.DetailWhole)
}

// Usage returns totals of model usage, including that of deleted Runs. It requires a
// [journal.UsageLedger], such as the SQLite or PostgreSQL store.
func (r Runs) Usage(ctx context.Context, query journal.UsageQuery) ([]journal.UsageTotal, error) {
	totals, err := r.features.Ledger.Usage(ctx, query)
	return totals, storeError(ctx, err)
}

// SetFeedback stores a user's rating of a Run, and replaces that user's earlier one. It does not check the owner; for an
// ID from a request, use [User.SetFeedback]. The score is 1 or -1, and the comment may be empty:
//
//	_, err := runtime.Runs().SetFeedback(ctx, run.ID(), ann, -1, "It refunded the wrong order.")
//
// It fails with [failure.InvalidArguments] for an unknown Run, with [failure.Busy] while the user is being erased, and
// with [failure.BudgetExceeded] if the Run or the user's tenant has no capacity for more feedback. The store must be a
// [journal.FeedbackStore], as the built-in stores are.
func (r Runs) SetFeedback(ctx context.Context, id string, by Scope, score int, comment string) (journal.Feedback, error) {
	feedback := journal.Feedback{RunID: id, By: by, Score: score, Comment: comment, At: time.Now().UTC()}
	if err := runindex.CheckFeedback(feedback); err != nil {
		return journal.Feedback{}, err
	}
	if err := r.admitFeedback(ctx, id, by); err != nil {
		return journal.Feedback{}, err
	}
	switch found, err := r.features.Feedback.PutFeedback(ctx, feedback); {
	case errors.Is(err, journal.ErrFeedbackFull):
		return journal.Feedback{}, failure.New(failure.KindBudgetExceeded, err.Error(), err)
	case err != nil:
		return journal.Feedback{}, storeError(ctx, err)
	case !found:
		return journal.Feedback{}, runlog.UnknownRun(id)
	}
	return feedback, nil
}

// admitFeedback rejects feedback that its author's erasure would miss. It lets the users of a full tenant change their
// feedback, but not add any.
func (r Runs) admitFeedback(ctx context.Context, id string, by Scope) error {
	if r.runtime == nil {
		return nil
	}
	if err := r.runtime.admin.Registry.Fresh(ctx); err != nil {
		return err
	}
	if err := cmp.Or(r.runtime.planes.Policy().CheckTenant(by.Tenant), r.runtime.admin.Registry.CheckErasure(by)); err != nil {
		return err
	}
	full := r.runtime.data.Quotas.Check(inventory.FeedbackQuota, by.Tenant)
	if full == nil {
		return nil
	}
	given, err := r.Feedback(ctx, id)
	if err != nil || slices.ContainsFunc(given, func(feedback journal.Feedback) bool { return feedback.By == by }) {
		return err
	}
	return full
}

// Feedback returns all users' feedback on a Run, oldest first. It does not check the owner; pass an ID from a request to
// [User.Find] first. An unknown Run has none.
func (r Runs) Feedback(ctx context.Context, id string) ([]journal.Feedback, error) {
	found, err := r.features.Feedback.RunFeedback(ctx, id)
	return found, storeError(ctx, err)
}

// DeleteFeedback deletes a user's feedback on a Run, if there is any. It does not check the owner; pass an ID from a
// request to [User.Find] first.
func (r Runs) DeleteFeedback(ctx context.Context, id string, by Scope) error {
	return storeError(ctx, r.features.Feedback.DeleteFeedback(ctx, id, by))
}

// DecisionOption modifies a decision.
type DecisionOption func(*approval.Decision)

// Seen restricts a decision to the requests for approval or input that existed at sequence number seq, which
// should be the last record that the user has read; see [Result]. Without this option, an approval could be a
// repeat. So it fails for a request that was made after the call's first approval or denial, or after the Run's first
// if the call ID is empty. Any other decision applies to the pending request.
func Seen(seq int64) DecisionOption {
	return func(decision *approval.Decision) { decision.Seen = seq }
}

// WithArguments makes [Runs.Approve] replace the call's arguments with a JSON object. The journal keeps both
// versions, and the model receives the edit. Approve fails with [failure.InvalidArguments] if the arguments do
// not match the tool's schema, if the runtime's rules deny them, or if a [Client] made the call. The process that
// makes the call checks them again; for Runs from [NewRuns], only that process applies the rules.
func WithArguments(arguments json.RawMessage) DecisionOption {
	return func(decision *approval.Decision) { decision.Arguments = arguments }
}

// WithSeries makes an approval also cover the next calls of its tool in the conversation, up to a count and a time. A limit of
// 0 is the highest that the wait offers in [journal.Suspended.Series]. Approve fails with [failure.InvalidArguments] if the
// wait offers less or no series, or together with [WithArguments].
func WithSeries(calls int, duration time.Duration) DecisionOption {
	return func(decision *approval.Decision) { decision.Series = agentrun.SeriesLimits(calls, duration) }
}

// Approve approves a call that is waiting for approval. It does not check the owner, or any role; for an ID from a
// request, use [Approver.Approve]. The call ID may be empty if only one call is waiting. Approve fails with
// [*approval.NotWaiting] if the call is not waiting, and with [*approval.Expired] if the wait has expired. The process
// that resumes the Run makes the call; see [Runtime.Serve] and [Runtime.Resume].
func (r Runs) Approve(ctx context.Context, id, callID, by string, options ...DecisionOption) error {
	return r.decide(ctx, id, approval.Decision{
		Reason:   journal.ReasonApproval,
		CallID:   callID,
		By:       by,
		Approved: true,
	}, options)
}

// Deny rejects a call that is waiting for approval. It does not check the owner; for an ID from a request, use
// [User.Deny] or [Approver.Deny]. The model receives the approver and the reason.
func (r Runs) Deny(ctx context.Context, id, callID, by, why string, options ...DecisionOption) error {
	return r.decide(ctx, id, approval.Decision{
		Reason: journal.ReasonApproval,
		CallID: callID,
		By:     by,
		Why:    why,
	}, options)
}

// Answer supplies the input that a server requested. It does not check the owner; for an ID from a request, use
// [User.Answer]. The answer is a JSON object that maps each request's key to {"action": "accept", "content": {…}}, or to
// the action "decline" or "cancel" without content; [elicitation.Parse] reads the requests from the wait's Input. Answer
// fails as [Runs.Approve] does, and with [failure.InvalidArguments] for an invalid answer, which is not recorded. The
// process that resumes the Run sends the call again with the answer.
func (r Runs) Answer(ctx context.Context, id, callID, by string, answer json.RawMessage, options ...DecisionOption) error {
	return r.decide(ctx, id, approval.Decision{
		Reason:   journal.ReasonInput,
		CallID:   callID,
		By:       by,
		Approved: true,
		Answer:   answer,
	}, options)
}

// Decline declines a server's request for input. It does not check the owner; for an ID from a request, use
// [User.Answer]. The server's response becomes the call's result.
func (r Runs) Decline(ctx context.Context, id, callID, by string, options ...DecisionOption) error {
	return r.decide(ctx, id, approval.Decision{Reason: journal.ReasonInput, CallID: callID, By: by}, options)
}

func (r Runs) decide(ctx context.Context, id string, decision approval.Decision, options []DecisionOption) error {
	for _, apply := range options {
		apply(&decision)
	}
	var checks runstore.DecisionChecks
	if r.runtime != nil {
		checks = runstore.DecisionChecks{Gate: r.runtime.gate, Policy: r.runtime.options.Policy}
	}
	return blameContext(ctx, runstore.Decide(ctx, wakeup.ExpectResume(ctx, r.store), id, decision, checks))
}

// Series returns the approvals that cover the next calls of a Run, or of its follow-up once it has finished; see
// [WithSeries]. It does not check the owner; pass an ID from a request to [User.Find] first.
func (r Runs) Series(ctx context.Context, id string) ([]journal.Series, error) {
	series, err := runstore.ReadSeries(ctx, r.store, id)
	return series, blameContext(ctx, err)
}

// EndSeries ends the series of a Run and of its conversation's newest Run, so that the next calls wait for approval again.
// It succeeds if there are none. It does not check the owner; for an ID from a request, use [User.EndSeries] or
// [Approver.EndSeries].
func (r Runs) EndSeries(ctx context.Context, id string) error {
	return blameContext(ctx, runstore.EndSeries(ctx, r.store, id))
}

// Cancel cancels a Run. It does not check the owner; for an ID from a request, use [User.Cancel]. An unowned Run finishes
// immediately; otherwise its owner is notified. An owner that has to poll, such as another process on SQLite, notices
// within a second or two. Cancel fails with [failure.InvalidArguments] if the Run has already finished.
func (r Runs) Cancel(ctx context.Context, id, by string) error {
	recorder := agentrun.Recorder{Store: r.store, By: by}
	if r.runtime != nil {
		recorder.Scheduler = r.runtime.scheduler
	}
	return blameContext(ctx, recorder.Cancel(ctx, id))
}

// Delete deletes a finished Run and the content that no other Run uses. It does not check the owner; pass an ID from a
// request to [User.Find] first. Runs that continued its conversation keep their history. If the store has an audit log,
// the by argument is recorded there as the actor. The error for an unfinished Run matches [journal.ErrUnfinished]. The
// store must be a [journal.Deleter], as the built-in stores are.
func (r Runs) Delete(ctx context.Context, id, by string) error {
	return runstore.Delete(ctx, r.store, r.features, r.features.Admin, Scope{Tenant: admin.Platform, Principal: by}, id)
}
