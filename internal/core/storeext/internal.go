package storeext

import (
	"context"
	"errors"
	"time"

	"github.com/psych-systems/psych-go/internal/core/totals"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// Internal holds the storage methods that are no public API, and that only the built-in stores have. Callers use
// [Features.Internal]. To add a method:
//
//  1. Declare it here, and its fallback on [NoInternal].
//  2. Implement it once for SQLite and PostgreSQL, on the type internal of package sqljournal.
//  3. If the fallback is wrong for the memory store, implement it on the type internal of that package too.
type Internal interface {
	totals.Store
	CopyMarker
	// CorrectTotal changes a total and writes the audit record, atomically. It returns the new amount. It fails with
	// [totals.ErrNoTotal], or with [totals.ErrNegative] and the unchanged amount.
	CorrectTotal(ctx context.Context, correction totals.Correction) (totals.Amount, error)
	// SchemaVersion returns the version of a SQL store's tables, which is old if it was opened without a migration.
	SchemaVersion() int
	// Path returns the name of a SQLite store's file, and "" for any other store.
	Path(ctx context.Context) (string, error)
	// Leases returns the unexpired leases of a SQL store's processes.
	Leases(ctx context.Context) ([]Lease, error)
	// Links maps the IDs of at most limit of a conversation's newest Runs to the Run that each follows or retries. It
	// omits the Runs that have not left the conversation's queue, and may omit any other.
	Links(ctx context.Context, conversation string, limit int) (map[string]string, error)
	// FollowedRuns returns the IDs of the stored Runs that the given ones follow or retry. It omits those that have not started
	// a turn, and may omit any other.
	FollowedRuns(ctx context.Context, runIDs []string) ([]string, error)
	// SearchWithOwnLogins is like [journal.Searcher.Search], but omits the Runs of other users that wait only for logins.
	SearchWithOwnLogins(ctx context.Context, filter journal.Filter, user messages.Scope) ([]journal.RunInfo, error)
	// SearchWaiting is like SearchWithOwnLogins for root Runs, and lists the oldest first. The filter's status must be
	// suspended or running. Of the running Runs, it lists those that may have an open wait.
	SearchWaiting(ctx context.Context, filter journal.Filter, user messages.Scope) ([]journal.RunInfo, error)
	// AllSchedules is like [journal.ScheduleStore.Schedules], but lists those of all tenants.
	AllSchedules(ctx context.Context, after string, limit int) ([]journal.StoredSchedule, error)
	// PartSize returns the length of a stored image or file.
	PartSize(ctx context.Context, digest string) (int, error)
	// UnfinishedInTree returns the IDs of those Runs that have not finished, among a Run and its descendants in a SQL store.
	UnfinishedInTree(ctx context.Context, runID string) ([]string, error)
	// AbandonTree gives those Runs the status failed without a record, so that they can be deleted. It is for a tree that
	// damage keeps from finishing. It fails with [*journal.NewerFormat] if a newer release has scheduled one of its Runs.
	AbandonTree(ctx context.Context, runID string) error
	// CollectGarbage deletes the documents that nothing references.
	CollectGarbage(ctx context.Context) error
	// ReleaseDraft deletes the skills and the definition that are held for a Version, unless a Run or a publication has it.
	ReleaseDraft(ctx context.Context, version string) error
	// Rebuild removes the copies of deleted data from a SQLite file, and ClearLog from its write-ahead log.
	Rebuild(ctx context.Context) error
	ClearLog(ctx context.Context) error
	// ReplaceNote stores a note, even if its name has one. Callers use [Notes.ReplaceNote].
	ReplaceNote(ctx context.Context, scope messages.Scope, name string, value []byte, ttl time.Duration) error
	// AgreeOnNote stores a note unless its name has one, and returns the stored value. Callers use [Notes.AgreeOnNote].
	AgreeOnNote(ctx context.Context, scope messages.Scope, name string, value []byte, ttl time.Duration) ([]byte, error)
}

// ErrDamaged is the cause of the error for a stored value that cannot be decrypted.
var ErrDamaged = errors.New("the stored value is damaged")

// Lease is a process's lease. Each renewal changes Until, whose unit depends on the database.
type Lease struct {
	Owner string
	Until int64
}

// NoInternal is the [Internal] of a custom store. A method succeeds if having no data is a correct result, and otherwise
// fails with [Unsupported].
type NoInternal struct{}

// SchemaVersion returns 0.
func (NoInternal) SchemaVersion() int { return 0 }

// Path returns "".
func (NoInternal) Path(context.Context) (string, error) { return "", nil }

// Leases fails.
func (NoInternal) Leases(context.Context) ([]Lease, error) { return nil, errors.ErrUnsupported }

// Links returns none.
func (NoInternal) Links(context.Context, string, int) (map[string]string, error) { return nil, nil }

// FollowedRuns returns none.
func (NoInternal) FollowedRuns(context.Context, []string) ([]string, error) { return nil, nil }

// SearchWithOwnLogins fails.
func (NoInternal) SearchWithOwnLogins(context.Context, journal.Filter, messages.Scope) ([]journal.RunInfo, error) {
	return nil, errors.ErrUnsupported
}

// SearchWaiting fails.
func (NoInternal) SearchWaiting(context.Context, journal.Filter, messages.Scope) ([]journal.RunInfo, error) {
	return nil, errors.ErrUnsupported
}

// AllSchedules fails.
func (NoInternal) AllSchedules(context.Context, string, int) ([]journal.StoredSchedule, error) {
	return nil, Unsupported("listing the schedules of all tenants")
}

// PartSize fails.
func (NoInternal) PartSize(context.Context, string) (int, error) { return 0, errors.ErrUnsupported }

// UnfinishedInTree returns none.
func (NoInternal) UnfinishedInTree(context.Context, string) ([]string, error) { return nil, nil }

// AbandonTree fails.
func (NoInternal) AbandonTree(context.Context, string) error {
	return Unsupported("deleting a damaged Run")
}

// CollectGarbage does nothing.
func (NoInternal) CollectGarbage(context.Context) error { return nil }

// ReleaseDraft does nothing.
func (NoInternal) ReleaseDraft(context.Context, string) error { return nil }

// Rebuild does nothing.
func (NoInternal) Rebuild(context.Context) error { return nil }

// ClearLog does nothing.
func (NoInternal) ClearLog(context.Context) error { return nil }

// ReplaceNote fails.
func (NoInternal) ReplaceNote(context.Context, messages.Scope, string, []byte, time.Duration) error {
	return errNoNotes
}

// AgreeOnNote fails.
func (NoInternal) AgreeOnNote(context.Context, messages.Scope, string, []byte, time.Duration) ([]byte, error) {
	return nil, errNoNotes
}

// CountCall fails.
func (NoInternal) CountCall(context.Context, totals.Call) ([]totals.Amount, error) {
	return nil, Unsupported("rules with a total")
}

// CountedIn returns none.
func (NoInternal) CountedIn(context.Context, messages.Scope, totals.CallID) ([]totals.ID, error) {
	return nil, nil
}

// UncountCalls does nothing.
func (NoInternal) UncountCalls(context.Context, messages.Scope, []totals.CallID) error { return nil }

// CorrectTotal fails, because such a store has no audit log.
func (NoInternal) CorrectTotal(context.Context, totals.Correction) (totals.Amount, error) {
	return 0, Unsupported("corrections of totals")
}

// Totals returns none.
func (NoInternal) Totals(context.Context, messages.Scope, totals.ID, int) ([]totals.Total, error) {
	return nil, nil
}

// UserUsage returns none.
func (NoInternal) UserUsage(context.Context, messages.Scope, totals.UserUsage, int) ([]totals.UserUsage, error) {
	return nil, nil
}

// DeleteTotals does nothing.
func (NoInternal) DeleteTotals(context.Context, totals.Deletion) (int64, error) { return 0, nil }

// Provider gives the store that embeds it an [Internal], without adding exported methods to the store. outer, if set, is
// that store, so that it can be told from a wrapper that embeds it and so has all of its methods.
type Provider struct {
	methods Internal
	outer   journal.Store
}

// Provide returns the Provider of a store, which must be a pointer or nil.
func Provide(methods Internal, outer journal.Store) Provider { return Provider{methods, outer} }

func (p Provider) provided() Provider { return p }

type provider interface{ provided() Provider }

// HasCustomSearch reports whether searches go to a custom store, or to a wrapper that may have its own Search method.
func (f *Features) HasCustomSearch() bool {
	p, ok := f.Searcher.(provider)
	return !ok || any(p.provided().outer) != any(f.Searcher)
}

// EmbedsBuiltIn reports whether store is a wrapper such as struct{ *sqlite.Store }.
func EmbedsBuiltIn(store journal.Store) bool {
	p, ok := store.(provider)
	return ok && p.provided().outer != nil && p.provided().outer != store
}
