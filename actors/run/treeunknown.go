package run

import (
	"context"
	"slices"

	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
)

// treeUnknown returns a function that completes records, in place, before they are appended. If they continue a
// sub-agent, as after the user's answer, its siblings may have lost a write while it waited. The function then adds those
// calls to the RunContinued record, so that the gate knows them. Otherwise it does nothing. It reads the store, so it must
// be called on a worker goroutine.
func (r *run) treeUnknown(records []journal.Record) func(context.Context) error {
	log := r.machine.log
	i := slices.IndexFunc(records, func(record journal.Record) bool { return record.Entry.Type() == journal.TypeRunContinued })
	if i < 0 || log.Started.Parent == nil || log.Turn == 0 {
		return func(context.Context) error { return nil }
	}
	store := r.store
	child := runstore.ContinuedChild{Started: log.Started, Unknown: log.Unknown, Labels: log.Labels}
	return func(ctx context.Context) error {
		return store.Retry(ctx, func(ctx context.Context) (err error) {
			continued := records[i].Entry.(journal.RunContinued)
			continued.Unknown, err = child.Missed(ctx, store.Shared())
			records[i].Entry = continued
			return err
		})
	}
}
