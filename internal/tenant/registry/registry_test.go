package registry

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/journal"
)

// busyStore has a new revision whenever the test says so, and counts the queries for it.
type busyStore struct {
	journal.AdminStore
	head, queries atomic.Int64
}

func (s *busyStore) AdminRevision(context.Context) (int64, error) {
	s.queries.Add(1)
	return s.head.Load(), nil
}

func (*busyStore) ResourceChanges(context.Context, int64, int) ([]journal.Resource, error) {
	return nil, nil
}

func TestCatchUp_LimitsQueriesButMissesNoChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &busyStore{}
		features := storeext.Features{Admin: store}
		features.Has.Admin = true
		r, err := Load(t.Context(), features, func([]journal.Resource, bool) error { return nil }, zap.NewNop())
		if err != nil {
			t.Fatal(err)
		}
		const seconds, perSecond = 2, 1000
		var callers sync.WaitGroup
		for range seconds * perSecond {
			written := store.head.Add(1)
			callers.Go(func() {
				if err := r.CatchUp(t.Context()); err != nil || r.revision.Load() < written {
					t.Errorf("the replica has revision %d, want %d: %v", r.revision.Load(), written, err)
				}
			})
			time.Sleep(time.Second / perSecond)
		}
		callers.Wait()
		const polls = int64(seconds*time.Second/pollInterval) + 2
		if got, limit := store.queries.Load(), catchUpBurst+seconds*catchUpRate+polls; got > limit {
			t.Errorf("%d callers caused %d queries, want at most %d", seconds*perSecond, got, limit)
		}
	})
}
