package httpapi

import (
	"context"
	"slices"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/journal"
)

const (
	// claimTimeout is how long a Run may stay unclaimed before the workers check fails. An idle worker claims a Run
	// within a second.
	claimTimeout = 5 * time.Second
	// maxProbedRuns limits the queued Runs that the workers check looks at.
	maxProbedRuns = 10

	workersCheck     = "workers"
	serveAdvice      = "call Runtime.Serve in this process, or in another one that shares the store"
	unclaimedWarning = "no process has claimed this Run yet, and the process of this API executes none; " + serveAdvice
)

// lacksWorker reports whether this process executes no queued Runs, although it is not known to only admit them.
func (a *API) lacksWorker() bool { return !a.AdmitOnly && !a.Runtime.Serving() }

// isUnclaimed reports whether a Run waits for nothing but a process that executes it.
func isUnclaimed(run journal.Summary) bool {
	return run.Status == journal.StatusRunning && run.Owner == "" && !run.RetryAt.After(time.Now())
}

// checkWorkers fails if a Run has waited for claimTimeout and no process is executing Runs. The store does not show
// which processes serve it, so the check cannot fail before the API has queued a Run. It ignores errors of the store, which has
// its own check.
func (a *API) checkWorkers(ctx context.Context) psych.Check {
	check := psych.Check{What: workersCheck}
	if !a.queuesRuns.Load() {
		return check
	}
	orphans, _ := a.Runtime.Runs().Store().Orphans(ctx, time.Now().Add(-claimTimeout), maxProbedRuns)
	for _, orphan := range orphans {
		found, _ := a.Runtime.Runs().List(ctx, journal.Query{RunID: orphan.RunID, Limit: 1})
		if len(found) == 0 || !isUnclaimed(found[0]) || time.Since(found[0].ChangedAt) < claimTimeout {
			continue
		}
		if !a.workersAreActive(ctx, found[0]) {
			check.Why = "Runs are queued, but no process executes them; " + serveAdvice
		}
		break
	}
	return check
}

// workersAreActive reports whether some process is executing a Run, or has done so while the given Run was waiting.
// Workers claim the oldest Runs first, so it looks at the Runs before that one as well as at the newest.
func (a *API) workersAreActive(ctx context.Context, waiting journal.Summary) bool {
	runs := a.Runtime.Runs()
	isEvidence := func(run journal.Summary) bool {
		if run.Owner != "" {
			alive, err := runs.Store().Living(ctx, run.Owner)
			return alive || err != nil
		}
		// Any process can record a decision or cancel a Run, but only a worker can bring it to these statuses.
		executed := []journal.Status{journal.StatusSuspended, journal.Status(journal.StateCompleted), journal.Status(journal.StateFailed)}
		return slices.Contains(executed, run.Status) && run.ChangedAt.After(waiting.ChangedAt)
	}
	for _, query := range []journal.Query{{}, {Before: waiting.RunID}, {Before: waiting.RunID, Status: journal.StatusRunning}} {
		if found, err := runs.List(ctx, query); err != nil || slices.ContainsFunc(found, isEvidence) {
			return true
		}
	}
	return false
}

// whileWorkersExist returns a child of ctx that is cancelled once the workers check fails.
func (a *API) whileWorkersExist(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	if !a.lacksWorker() {
		return ctx, cancel
	}
	fails := func(check psych.Check) bool { return check.What == workersCheck }
	go func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-time.After(checkInterval):
			}
			if slices.ContainsFunc(a.readiness(ctx, &a.healthWithoutModel, a.Runtime.ChecksWithoutModel).Checks, fails) {
				cancel()
			}
		}
	}()
	return ctx, cancel
}
