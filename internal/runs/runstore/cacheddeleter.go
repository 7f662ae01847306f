package runstore

import (
	"context"
	"slices"

	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/core/historycache"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/journal"
)

// DroppingFrom wraps deleter, so that deleting Runs also removes their histories from cache.
func DroppingFrom(cache historycache.Cache, deleter storeext.Deleter) storeext.Deleter {
	return droppingDeleter{deleter, cache}
}

// droppingDeleter is a Deleter that also removes the histories of deleted Runs from a cache. It removes them even if
// the deletion returns an error, because the database may have committed it before the response was lost.
type droppingDeleter struct {
	storeext.Deleter
	cache historycache.Cache
}

// DeleteRun implements [journal.Deleter].
func (d droppingDeleter) DeleteRun(ctx context.Context, runID string) (bool, error) {
	defer d.cache.DeleteFunc("", func(_ membudget.Scope, history historycache.History) bool { return history.RunID == runID })
	return d.Deleter.DeleteRun(ctx, runID)
}

// DeleteTrees implements [storeext.TreeDeleter].
func (d droppingDeleter) DeleteTrees(ctx context.Context, runIDs []string) (int, error) {
	defer d.cache.DeleteFunc("", func(_ membudget.Scope, history historycache.History) bool {
		return slices.Contains(runIDs, history.RunID)
	})
	return d.Deleter.DeleteTrees(ctx, runIDs)
}

// DeleteRuns implements [journal.Deleter].
func (d droppingDeleter) DeleteRuns(ctx context.Context, deletion journal.Deletion) (int, error) {
	defer d.dropMatching(deletion)
	return d.Deleter.DeleteRuns(ctx, deletion)
}

// SweepRuns implements [storeext.Sweeper].
func (d droppingDeleter) SweepRuns(ctx context.Context, deletion journal.Deletion, after storeext.Position) (storeext.Swept, error) {
	defer d.dropMatching(deletion)
	return d.Deleter.SweepRuns(ctx, deletion, after)
}

// dropMatching drops every cached history that a deletion could match, not only those of the Runs that one call has
// deleted. That way the cache also forgets Runs that another process deleted first.
func (d droppingDeleter) dropMatching(deletion journal.Deletion) {
	d.cache.DeleteFunc(deletion.Tenant, func(scope membudget.Scope, history historycache.History) bool {
		inScope := deletion.Principal == "" || scope.Principal == deletion.Principal
		oldEnough := deletion.FinishedBefore.IsZero() || history.StartedAt.Before(deletion.FinishedBefore)
		return inScope && oldEnough && deletion.Kind != journal.KindGateway
	})
}
