package conversation

import (
	"context"
	"errors"

	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/base/parallel"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/engine/admission"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
)

// sendToIdle stores the message as a new Run in a conversation that has no Run in progress. The parameter last is the
// ID of the conversation's newest Run. This common case needs fewer serial round trips than [delivery.deliver], because
// sendToIdle makes its reads concurrently and passes the loaded Run on to admission. It falls back to the general path
// if, for example, the message is a repeat or another message was stored first.
func (d *delivery) sendToIdle(ctx context.Context, last string) (Delivery, error) {
	var (
		state   *runstore.Followed
		related *runstore.Related
		next    string
		noted   string
		refund  = membudget.Mark(ctx)
	)
	err := parallel.Do(
		func() (err error) {
			state, err = d.Admission.Load(ctx, d.Scope, d.Conversation, last)
			if errors.Is(err, runlog.ErrUnknownRun) || errors.Is(err, runlog.ErrTooLarge) {
				return nil // the message may belong elsewhere; if it does not, deliver reports the error
			}
			return err
		},
		func() (err error) {
			thread := runlog.Thread{Scope: d.Scope, Spec: d.Version.Name(), Name: d.threadName()}
			related, err = runstore.SearchRelated(ctx, d.Store, thread, d.Conversation, d.newestStart)
			return err
		},
		func() (err error) {
			next, err = runstore.SuccessorID(ctx, d.Store, d.Scope.Tenant, last)
			return err
		},
		func() (err error) {
			noted, err = d.agreeOnOrigin(ctx, last)
			return err
		})
	if err != nil {
		return Delivery{}, err
	}
	if noted == last && state != nil && state.Finished != nil && !state.Queued && !d.mayBeIn(state.State) {
		// There is no need to check that the ID in next is unused. If another message has taken it, the append below
		// conflicts.
		state.Related = related
		d.Followed = state
		delivered, err := d.create(ctx, admission.Position{ID: next, Conversation: d.Conversation}, state.RunID)
		d.Followed = nil
		if !isConflict(err) {
			return delivered, err
		}
	}
	refund()
	return d.sendFrom(ctx, last, noted)
}
