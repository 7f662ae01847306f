package storeext

import (
	"context"

	"github.com/psych-systems/psych-go/journal"
)

// Deleter is a [journal.Deleter] that can also delete in steps and in batches.
type Deleter interface {
	journal.Deleter
	Sweeper
	TreeDeleter
}

// Sweeper deletes many Runs without searching the Runs that must stay again for each batch.
type Sweeper interface {
	// SweepRuns is like [journal.Deleter.DeleteRuns], but searches only a limited number of Runs after a position. So it
	// may delete nothing although later Runs qualify. Repeat the call with the same Deletion and [Swept.Next], until
	// [Swept.Done] is set. After an error, only [Swept.Deleted] is valid.
	SweepRuns(ctx context.Context, deletion journal.Deletion, after Position) (Swept, error)
}

// Position is a Run's place in the order of start times. The zero Position precedes all Runs.
type Position struct{ StartedAt, Row int64 }

// Swept is the result of one step of a sweep.
type Swept struct {
	Deleted int
	Next    Position
	Done    bool
}

// resolveDeleter returns a store's Deleter, and whether the store has one. A wrapper may have its own DeleteRuns, for
// example to archive Runs first. The Sweeper of the SQL store inside would bypass that method, so it is not used then.
func resolveDeleter(store journal.Store) (Deleter, bool) {
	deleter, found := lookup[journal.Deleter](store)
	var sweeper Sweeper = restartingSweeper{deleter}
	if p, ok := deleter.(provider); ok && any(p.provided().outer) == any(deleter) {
		if own, ok := p.provided().methods.(Sweeper); ok {
			sweeper = own
		}
	}
	var trees TreeDeleter = singleDeleter{deleter}
	if own := BatcherOf(deleter); own != nil {
		trees = own
	}
	return sweepingDeleter{deleter, sweeper, trees}, found
}

type sweepingDeleter struct {
	journal.Deleter
	Sweeper
	TreeDeleter
}

// restartingSweeper is the Sweeper of a store that cannot search from a position.
type restartingSweeper struct{ deleter journal.Deleter }

func (s restartingSweeper) SweepRuns(ctx context.Context, deletion journal.Deletion, _ Position) (Swept, error) {
	deleted, err := s.deleter.DeleteRuns(ctx, deletion)
	return Swept{Deleted: deleted, Done: deleted == 0}, err
}
