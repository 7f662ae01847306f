package runlog

import (
	"context"
	"sync"

	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/journal"
)

// ReadAheadRuns is how many Runs a store reads ahead at most.
const ReadAheadRuns = 100

// ReadAhead lists the Runs that a caller is about to read one after the other, as for the messages of a conversation. A SQL
// store then fetches the records of neighbouring Runs with one query, if they are small and have finished.
//
// The list passes in the context, so the caller still reads each Run through the store's wrappers, which may change its
// records. Other stores ignore it.
type ReadAhead struct {
	ids       []string
	positions map[string]int

	// Mutex guards Fetched, in which the store keeps what it has read ahead.
	sync.Mutex
	Fetched any
}

type readAheadKey struct{}

// WithReadAhead returns a context for reading Runs in the given order, or in its reverse. A read in that context may return
// a Run that has been deleted since its neighbour was read, so use it for one request only.
func WithReadAhead(ctx context.Context, ids []string) context.Context {
	if len(ids) <= 2 { // reading ahead takes two queries itself
		return ctx
	}
	ahead := &ReadAhead{ids: ids, positions: make(map[string]int, len(ids))}
	for i, id := range ids {
		ahead.positions[id] = i
	}
	return context.WithValue(ctx, readAheadKey{}, ahead)
}

// WithReadAheadOf is like [WithReadAhead] for the Runs that match a filter. It searches only if the store can read ahead.
//
// A search can fail where single reads succeed, as in a journal that has not been migrated or indexed yet. WithReadAheadOf
// then returns ctx, in which each Run is read by itself.
func WithReadAheadOf(ctx context.Context, store journal.Store, filter journal.Filter) context.Context {
	searcher := storeext.Find[journal.Searcher](store)
	isSQL := storeext.InternalOf(store).SchemaVersion() > 0
	if searcher == nil || !isSQL {
		return ctx
	}
	runs, err := searcher.Search(ctx, filter)
	if err != nil {
		return ctx
	}
	return WithReadAhead(ctx, IDs(runs))
}

// IDs returns the IDs of Runs.
func IDs(runs []journal.RunInfo) []string {
	ids := make([]string, len(runs))
	for i, run := range runs {
		ids[i] = run.RunID
	}
	return ids
}

// ReadAheadFor returns the context's ReadAhead if that lists the Run, and otherwise nil.
func ReadAheadFor(ctx context.Context, runID string) *ReadAhead {
	ahead, _ := ctx.Value(readAheadKey{}).(*ReadAhead)
	if ahead == nil {
		return nil
	}
	if _, isListed := ahead.positions[runID]; !isListed {
		return nil
	}
	return ahead
}

// Page divides the list into pages of [ReadAheadRuns], and returns the one with a listed Run.
func (a *ReadAhead) Page(runID string) []string {
	start := a.positions[runID] / ReadAheadRuns * ReadAheadRuns
	return a.ids[start:min(start+ReadAheadRuns, len(a.ids))]
}
