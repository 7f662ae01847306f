package run

import (
	"context"

	"github.com/psych-systems/psych-go/internal/base/async"
	"github.com/psych-systems/psych-go/internal/runs/runjournal"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
)

// load reads all of the Run's records on a worker goroutine. The actor then receives loadDone.
func (r *run) load() {
	store := r.store
	async.Go(r.journal, r.storeRetryTimeout(),
		func(ctx context.Context) ([]journal.Record, error) {
			records, err := store.Read(ctx, 0)
			if err != nil {
				return nil, err
			}
			return runjournal.Retried(ctx, store, func(ctx context.Context) ([]journal.Record, error) {
				return runstore.WithRootSpec(ctx, store.Shared(), records)
			})
		},
		func(records []journal.Record, err error) any { return loadDone{records, err} })
}
