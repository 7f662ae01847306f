package schemaversion

import (
	"context"
	"time"
)

// quietWait is how long a process waits for a store's lock without reporting it. Every process that opens the store takes
// that lock briefly, also if there is nothing to migrate.
const quietWait = time.Second

type reportKey struct{}

// OnWait returns a context in which opening a store calls report, if it has to wait for another process. The function
// travels in a context because the stores' released Open functions have no parameter for it.
func OnWait(ctx context.Context, report func(message string)) context.Context {
	return context.WithValue(ctx, reportKey{}, report)
}

// Report passes a message about a wait to the context's function from [OnWait], if it has one.
func Report(ctx context.Context, message string) {
	if report, ok := ctx.Value(reportKey{}).(func(string)); ok {
		report(message)
	}
}

// Wait reports at most once that opening a store waits for another process.
type Wait struct {
	// Store names the store, as in "the journal".
	Store string

	since    time.Time
	reported bool
}

// Blocked records a failed attempt to lock the store. It reports the wait once that has lasted for a second, and returns
// true from then on.
func (w *Wait) Blocked(ctx context.Context) bool {
	if w.since.IsZero() {
		w.since = time.Now()
	}
	if w.reported || time.Since(w.since) < quietWait {
		return w.reported
	}
	w.reported = true
	Report(ctx, "waiting for another process that has locked "+w.Store+", probably to migrate it")
	return true
}
