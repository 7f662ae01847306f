package scheduler

import (
	"context"
	"errors"

	"github.com/psych-systems/psych-go/journal"
)

const pageSize = 1000

// owned lists this process's unfinished Runs. If the store does not support Owned, it pages through all running Runs.
func (d *Deps) owned(ctx context.Context) ([]journal.Orphan, error) {
	if runs, err := d.OwnedLister.Owned(ctx, d.Owner); !errors.Is(err, errors.ErrUnsupported) {
		return runs, err
	}
	var runs []journal.Orphan
	for _, status := range []journal.Status{journal.StatusRunning, journal.StatusCancelling} {
		for query := (journal.Query{Status: status, Limit: pageSize}); ; {
			page, err := d.Store.Runs(ctx, query)
			if err != nil {
				return nil, err
			}
			for _, run := range page {
				query.Before = run.RunID
				if run.Owner == d.Owner {
					runs = append(runs, journal.Orphan{RunID: run.RunID, Tenant: run.Scope.Tenant})
				}
			}
			if len(page) < pageSize {
				break
			}
		}
	}
	return runs, nil
}
