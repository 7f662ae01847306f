package runstore

import (
	"context"
	"errors"

	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/journal"
)

// IsDamage reports whether err means that no release can read a Run's stored data. Such a Run cannot be cancelled, because
// that appends a record to the ones that it has.
func IsDamage(err error) bool {
	_, isCorrupt := errors.AsType[*journal.Contradiction](err)
	_, isIncomplete := errors.AsType[*journal.UnknownDocument](err)
	return isCorrupt || isIncomplete || errors.Is(err, storeext.ErrDamaged)
}

// IsInStuckTree reports whether [Delete] would remove a Run, or the root of a sub-agent's Run, although it has not finished.
func IsInStuckTree(ctx context.Context, store journal.Store, internal storeext.Internal, run journal.Summary) (bool, error) {
	for id := ParentID(run.RunID); id != ""; id = ParentID(id) {
		parents, err := store.Runs(ctx, journal.Query{RunID: id, Limit: 1})
		if len(parents) == 0 {
			return false, Failure(err)
		}
		run = parents[0]
	}
	stuck, err := isStuck(ctx, store, internal, run)
	return stuck, Failure(err)
}

// isStuck reports whether damage keeps a root Run or one of its sub-agents from ever finishing. A sub-agent's damage counts
// only once the root has been cancelled or has finished, because a root that can be read is cancelled as usual.
func isStuck(ctx context.Context, store journal.Store, internal storeext.Internal, root journal.Summary) (bool, error) {
	unfinished, err := internal.UnfinishedInTree(ctx, root.RunID)
	if err != nil {
		return false, err
	}
	hasStopped := root.Status.Ended() || root.Status == journal.StatusCancelling
	for _, id := range unfinished {
		if id != root.RunID && !hasStopped {
			continue
		}
		if _, err := Find(ctx, store, id); IsDamage(err) {
			return true, nil
		}
	}
	return false, nil
}
