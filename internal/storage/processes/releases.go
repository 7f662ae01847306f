package processes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/release"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/storage/schemaversion"
	"github.com/psych-systems/psych-go/journal"
)

// startTimeout limits [CheckAtStart], including its wait for the lease of a killed process.
const startTimeout = maxWait + 30*time.Second

// CheckReleases fails if a live process of a release before [release.Previous] uses the store. If such a process was
// killed, it waits for its lease to expire. Any custom store passes, because its leases cannot be listed.
func CheckReleases(ctx context.Context, store journal.Store) error {
	return RetryUntilExpired(ctx, func() error {
		leases, err := storeext.InternalOf(store).Leases(ctx)
		if errors.Is(err, errors.ErrUnsupported) {
			return nil
		}
		if err != nil {
			return err
		}
		return CheckLeases(leases)
	})
}

// CheckAtStart is [CheckReleases] for a runtime that is starting, which has a logger but no context.
func CheckAtStart(store journal.Store, logger *zap.Logger) error {
	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	ctx = schemaversion.OnWait(ctx, func(message string) { logger.Info(message) })
	return CheckReleases(ctx, store)
}

// tooOldError lists the unexpired leases of processes that may not share a store with this release.
type tooOldError struct{ leases []storeext.Lease }

func (e *tooOldError) Error() string {
	return fmt.Sprintf("%s, and this version can share a store only with %s or later; stop the older processes first, or upgrade them to %[2]s",
		DescribeOlder(e.leases), release.Previous)
}

// CheckLeases fails if one of the leases belongs to a process of a release before [release.Previous]. That process may
// be dead, so call CheckLeases inside [RetryUntilExpired].
func CheckLeases(leases []storeext.Lease) error {
	var tooOld []storeext.Lease
	for _, lease := range leases {
		// A program may also call Store.Renew itself, under a name that indicates no release.
		isRuntime := strings.HasPrefix(lease.Owner, "owner_")
		if isRuntime && release.Precedes(lease.Owner, release.Previous) {
			tooOld = append(tooOld, lease)
		}
	}
	if len(tooOld) == 0 {
		return nil
	}
	return &tooOldError{tooOld}
}

// RetryUntilExpired calls attempt again for as long as it fails with an error from [CheckLeases], and the processes
// in that error may be dead. It fails with [failure.Busy] once one of them is found to be alive.
//
// A migration checks the leases inside its transaction, but cannot wait there: its locks would keep a live process
// from renewing its lease. So each attempt is a whole transaction.
func RetryUntilExpired(ctx context.Context, attempt func() error) error {
	read := func(context.Context) ([]storeext.Lease, error) {
		err := attempt()
		if tooOld, ok := errors.AsType[*tooOldError](err); ok {
			return tooOld.leases, nil
		}
		return nil, err
	}
	alive, err := Live(ctx, read, func() { schemaversion.Report(ctx, "waiting for the lease of a stopped process to expire") })
	if len(alive) == 0 {
		return err
	}
	return failure.New(failure.KindBusy, (&tooOldError{alive}).Error(), nil)
}

// DescribeOlder returns a text such as "2 processes of an older release (0.18.0) still use the store".
func DescribeOlder(leases []storeext.Lease) string {
	var releases []string
	for _, lease := range leases {
		releases = append(releases, cmp.Or(release.Of(lease.Owner), "0.5.0 or earlier")) // those have no tag
	}
	slices.Sort(releases)
	list := strings.Join(slices.Compact(releases), ", ")
	if len(leases) == 1 {
		return fmt.Sprintf("1 process of an older release (%s) still uses the store", list)
	}
	return fmt.Sprintf("%d processes of an older release (%s) still use the store", len(leases), list)
}
