package sqljournal

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/fair"
	"github.com/psych-systems/psych-go/journal"
)

const (
	// maxScans limits how many scans run concurrently. A scan is a query whose cost can grow with the size of the
	// store, such as a text search. The limit is half the size of the smallest default connection pool, which leaves
	// connections for executing Runs.
	maxScans = 2
	// maxListings limits how many listings run concurrently. A listing is an indexed query that is usually fast, such
	// as for a page of conversations. One that takes longer than listingTimeout is cancelled and repeated as a scan.
	maxListings    = 2
	listingTimeout = 2 * time.Second
	// maxWait limits how long a request waits for a scan slot or for the backfill.
	maxWait = 30 * time.Second

	sqliteScanTimeout = 20 * time.Second
	// postgresScanTimeout limits one scan in PostgreSQL. Package pgdatabase treats a server that does not respond for
	// somewhat longer as down, and retries the query. With this shorter timeout, a slow search fails instead of being
	// retried.
	postgresScanTimeout = 9 * time.Second
)

// mayScan reports whether a search may have to read many Runs that do not match, because no single index covers its
// conditions. A text search is an example.
func mayScan(f journal.Filter) bool {
	if f.RunID != "" || f.Conversation != "" {
		return false
	}
	selective := f.Principal != "" || f.Status != ""
	ofSpec := f.Spec != "" || f.Version != ""
	if labels := len(requiredLabels(f, nil)); labels > 1 || (labels == 1 && (ofSpec || f.Kind != "" || selective)) {
		return true
	}
	return f.Text != "" || (ofSpec && selective) || (f.Spec != "" && f.Version != "")
}

// selectLimited is like [Select] for a query that may be slow. It runs the query through [Store.scan], which limits its
// duration and how many such queries run concurrently.
func selectLimited[T any](ctx context.Context, s *Store, tenant string, scan func(Row) (T, error), query string, args ...any) (found []T, err error) {
	err = s.scan(ctx, tenant, func(ctx context.Context) (err error) {
		found, err = Select(ctx, s.db, scan, query, args...)
		return err
	})
	return found, err
}

// list runs a listing: queries that use an index and are usually fast, but can be slow, as for a conversation with very
// many Runs. Listings have their own concurrency limit, so that they do not wait behind scans. If the queries exceed
// listingTimeout, list cancels them and runs them again through [Store.scan].
func (s *Store) list(ctx context.Context, tenant string, queries func(context.Context) error) error {
	if slow, err := s.tryListing(ctx, tenant, queries); !slow {
		return err
	}
	return s.scan(ctx, tenant, queries)
}

func (s *Store) tryListing(ctx context.Context, tenant string, queries func(context.Context) error) (slow bool, err error) {
	release, err := awaitSlot(ctx, s.listings, tenant)
	if err != nil {
		return false, err
	}
	defer release()
	running, stop := context.WithTimeout(ctx, listingTimeout)
	defer stop()
	err = queries(running)
	return err != nil && running.Err() != nil && ctx.Err() == nil, err
}

func awaitSlot(ctx context.Context, slots *fair.Semaphore, tenant string) (release func(), err error) {
	waiting, stop := context.WithTimeout(ctx, maxWait)
	defer stop()
	release, err = slots.Acquire(fair.WithTenant(waiting, tenant), 1)
	return release, explainTimeout(ctx, err, failure.KindBusy, "too many searches are running; try again later")
}

// scan runs slow database queries, which the function queries makes. It first waits until fewer than maxScans scans are
// running, and none of them is the tenant's. It fails if that wait exceeds maxWait, and cancels the queries if they
// exceed the dialect's scan timeout.
func (s *Store) scan(ctx context.Context, tenant string, queries func(context.Context) error) error {
	release, err := awaitSlot(ctx, s.scans, tenant)
	if err != nil {
		return err
	}
	defer release()
	timeout := sqliteScanTimeout
	if s.db.Dialect() == Postgres {
		timeout = postgresScanTimeout
	}
	running, stop := context.WithTimeout(ctx, timeout)
	defer stop()
	return explainTimeout(ctx, queries(running), failure.KindDeadlineExceeded,
		fmt.Sprintf("the database did not finish the search in %v; select a tenant or a shorter time range", timeout))
}

// explainTimeout replaces a deadline error with a failure of the given kind and message, if the deadline was the
// store's own and not that of the caller's context. It returns other errors unchanged, including any that is already a
// [failure.Failure].
func explainTimeout(caller context.Context, err error, kind failure.Kind, message string) error {
	if _, explained := errors.AsType[failure.Failure](err); explained || caller.Err() != nil || !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return failure.New(kind, message, nil)
}
