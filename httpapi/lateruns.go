package httpapi

import (
	"context"
	"errors"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/base/panics"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// A Run may learn that it needs a login just before the login finishes. It suspends only when its other calls have
// finished, so the login does not find it among the suspended Runs. The API therefore keeps watching the Runs that were
// running at the time.

const (
	// lateRunTimeout limits how long they are watched. It exceeds the default timeout of a call.
	lateRunTimeout = 15 * time.Minute
	// firstLatePoll and maxLatePoll limit the delay between two queries for them.
	firstLatePoll = 100 * time.Millisecond
	maxLatePoll   = 2 * time.Second
)

// runningRuns returns the IDs of a user's newest running Runs.
func (a *API) runningRuns(ctx context.Context, scope messages.Scope) ([]string, error) {
	query := journal.Query{Tenant: scope.Tenant, Principal: scope.Principal, Status: journal.StatusRunning, Limit: maxResumed}
	found, err := a.Runtime.Runs().List(ctx, query)
	ids := make([]string, len(found))
	for i, run := range found {
		ids[i] = run.RunID
	}
	return ids, err
}

// resumeLateRuns calls resume, in the background, for each of the Runs in running that suspends later. Call
// [API.runningRuns] before resuming the suspended Runs, so that no Run is missed in between. The goroutine ends when no Run
// is left, after lateRunTimeout, or with [API.EndStreams].
func (a *API) resumeLateRuns(scope messages.Scope, running []string, resume func(context.Context, journal.Summary)) {
	if len(running) == 0 {
		return
	}
	go func() {
		var panicked error
		defer panics.Recover(a.Logger, &panicked)
		ctx, cancel := context.WithTimeout(a.streaming, lateRunTimeout)
		defer cancel()
		for poll := 1; len(running) > 0; poll++ {
			if backoff.Sleep(ctx, backoff.Exponential(firstLatePoll, maxLatePoll, poll)) != nil {
				return
			}
			stillRunning, err := a.runningRuns(ctx, scope)
			if errors.Is(err, journal.ErrClosed) {
				return
			}
			if err != nil {
				a.Logger.Debug("cannot list runs after consent", zap.Error(err))
				continue
			}
			running = slices.DeleteFunc(running, func(id string) bool {
				return !slices.Contains(stillRunning, id) && a.settleLateRun(ctx, id, resume)
			})
		}
	}()
}

// settleLateRun calls resume if a Run is suspended. It returns false if the Run must be read again later.
func (a *API) settleLateRun(ctx context.Context, id string, resume func(context.Context, journal.Summary)) bool {
	found, err := a.Runtime.Runs().List(ctx, journal.Query{RunID: id, Limit: 1})
	if err != nil {
		return false
	}
	if len(found) == 0 {
		return true
	}
	if found[0].Status == journal.StatusSuspended {
		resume(ctx, found[0])
	}
	return found[0].Status != journal.StatusRunning
}
