package runstore

import (
	"context"
	"slices"

	"github.com/psych-systems/psych-go/journal"
)

// LacksRootSpec reports whether an older release has started a sub-agent's Run, and so has not recorded
// [journal.Parent.RootSpec].
func LacksRootSpec(started *journal.RunStarted) bool {
	return started.Parent != nil && started.Parent.RootSpec == ""
}

// WithRootSpec returns a Run's records with that name, which it reads from the root if they lack it. If the root has been
// deleted, the name stays empty, and matches no name in a tenant's specs.
func WithRootSpec(ctx context.Context, store journal.Store, records []journal.Record) ([]journal.Record, error) {
	if len(records) == 0 {
		return records, nil
	}
	started, _ := records[0].Entry.(journal.RunStarted)
	if !LacksRootSpec(&started) {
		return records, nil
	}
	roots, err := store.Runs(ctx, journal.Query{RunID: started.Parent.Root, Limit: 1})
	if err != nil || len(roots) == 0 {
		return records, err
	}
	parent := *started.Parent
	parent.RootSpec = roots[0].Spec
	started.Parent = &parent
	records = slices.Clone(records)
	records[0].Entry = started
	return records, nil
}
