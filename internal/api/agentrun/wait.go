package agentrun

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/engine"
	"github.com/psych-systems/psych-go/internal/engine/live"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/storage/connshare"
	"github.com/psych-systems/psych-go/journal"
)

// Wait blocks until a Run has finished or is suspended, and returns its state. It fails if ctx is done first, and with
// [runstore.ErrClosed] if the engine is closed first. It needs an engine.
func (r Runs) Wait(ctx context.Context, id string) (*runlog.Summary, error) {
	r.engine.Scheduler.Await(id)
	watching, stop := r.engine.UntilClosed(ctx)
	defer stop()
	for {
		wasClosed := watching.Err() != nil // Close may end the Run, so the store is read once more afterwards
		run, err := r.Summarize(connshare.ForWatcher(ctx), id)
		switch {
		case err == nil && run.Standing.Status.Rests():
			return run, nil
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case watching.Err() != nil && (wasClosed || err != nil):
			return nil, runstore.ErrClosed
		case err != nil:
			return nil, err
		}
		for event, err := range r.engine.Events(watching, id, run.Seq, journal.DetailOutline) {
			if err != nil && watching.Err() == nil && !errors.Is(err, live.ErrRewound) {
				return nil, err
			}
			if event.Type == journal.TypeSuspended {
				break
			}
		}
	}
}

// Execution is a Run that a program has started or resumed in this process.
type Execution struct {
	Handle *engine.Handle
	Runs   Runs
	// reportedSuspension means that Wait has returned the suspension with which the handle ended.
	reportedSuspension atomic.Bool
}

// Wait blocks until the handle has ended, and returns what [engine.Handle.Outcome] does. A handle ends at a suspension. So
// if Wait is called again after that, it continues the Run in this process, and waits as [Runs.Wait] does. The state is
// nil if the Run is unknown or the wait was interrupted.
func (x *Execution) Wait(ctx context.Context) (*runlog.Summary, error) {
	if err := x.Handle.Wait(ctx); err != nil {
		return nil, err
	}
	last, err := x.Handle.Outcome(ctx)
	mayHaveContinued := err == nil && last.Standing.Status == journal.StatusSuspended && last.Started.Client == ""
	if !mayHaveContinued || !x.reportedSuspension.Swap(true) {
		return last, err
	}
	current, err := x.Runs.Summarize(connshare.ForWatcher(ctx), last.RunID)
	switch {
	case errors.Is(err, runlog.ErrUnknownRun):
		return nil, err
	case err != nil:
		return last, nil //nolint:nilerr // the store may have been closed, and the handle's result still holds
	case current.Standing.Status.Rests():
		return current, nil
	}
	x.Runs.engine.Scheduler.Adopt(last.RunID, last.Started.Scope.Tenant)
	return x.Runs.Wait(ctx, last.RunID)
}
