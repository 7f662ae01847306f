package httpapi

import (
	"time"

	"github.com/psych-systems/psych-go/journal"
)

// If no process calls Runtime.Serve, the API queues Runs that are never executed. The API warns about that, but does
// not reject requests, because it cannot be sure. The store does not show which processes serve it, and in a correct
// deployment they may be busy, or scaled to zero until a Run is queued.
const (
	serveAdvice      = "call Runtime.Serve in this process, or in another one that shares the store"
	noWorkerWarning  = "this process executes no Runs; " + serveAdvice
	unclaimedWarning = "no process has claimed this Run yet, and the process of this API executes none; " + serveAdvice
)

// lacksWorker reports whether this process does not execute Runs although [Options.AdmitOnly] is not set, which is
// probably a mistake in its setup. Without a durable store, a process executes its Runs without serving.
func (a *API) lacksWorker() bool {
	return !a.AdmitOnly && !a.engine.Serving() && a.engine.Store.Durable()
}

// warnWithoutWorker logs a warning the first time that a process without a worker is about to queue a Run.
func (a *API) warnWithoutWorker() {
	if a.lacksWorker() {
		a.noWorkerOnce.Do(func() { a.Logger.Warn(noWorkerWarning) })
	}
}

// isUnclaimed reports whether a Run is ready to execute, but no process has claimed it. A Run that waits for its
// predecessor or its sub-agents does not count, although it has no owner and its retry time may have passed.
func isUnclaimed(run journal.Summary) bool {
	unowned := run.Status == journal.StatusRunning && run.Owner == ""
	due := !run.RetryAt.After(time.Now())
	waitsForOtherRun := run.WaitsFor == journal.DependencyConversation || run.WaitsFor == journal.DependencyAgent
	return unowned && due && !waitsForOtherRun
}
