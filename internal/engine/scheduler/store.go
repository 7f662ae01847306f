package scheduler

import (
	"context"
	"errors"

	"github.com/psych-systems/psych-go/journal"
)

// pageSize is the size of a query that substitutes for Owned.
const pageSize = 1000

// owned lists the unfinished Runs of an owner. A store that wraps one without an Owned
// method returns [errors.ErrUnsupported] from its own.
func owned(ctx context.Context, store journal.Store, owner string) ([]journal.Orphan, error) {
	if lister, ok := store.(interface {
		Owned(ctx context.Context, owner string) ([]journal.Orphan, error)
	}); ok {
		if runs, err := lister.Owned(ctx, owner); !errors.Is(err, errors.ErrUnsupported) {
			return runs, err
		}
	}
	var runs []journal.Orphan
	for _, status := range []journal.Status{journal.StatusRunning, journal.StatusCancelling} {
		for query := (journal.Query{Status: status, Limit: pageSize}); ; {
			page, err := store.Runs(ctx, query)
			if err != nil {
				return nil, err
			}
			for _, one := range page {
				if query.Before = one.RunID; one.Owner == owner {
					runs = append(runs, journal.Orphan{RunID: one.RunID, Tenant: one.Scope.Tenant})
				}
			}
			if len(page) < pageSize {
				break
			}
		}
	}
	return runs, nil
}
