//go:build sdk

package clients_test

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
)

// watchedSearch counts the searches within a conversation.
type watchedSearch struct {
	journal.Store
	journal.Searcher
	count atomic.Int64
	// byThread counts the searches for the other conversations of a thread.
	byThread atomic.Int64
	// misses makes the next search by metadata find nothing, as if it had preceded a concurrent request.
	misses atomic.Bool
}

func (s *watchedSearch) Unwrap() journal.Store { return s.Store }

func (s *watchedSearch) Search(ctx context.Context, filter journal.Filter) ([]journal.RunInfo, error) {
	if filter.Conversation != "" {
		s.count.Add(1)
	}
	if filter.Metadata[runlog.ThreadLabel] != "" {
		s.byThread.Add(1)
	}
	if len(filter.Metadata) > 0 && s.misses.Swap(false) {
		return nil, nil
	}
	return s.Searcher.Search(ctx, filter)
}

func TestThread_IsSearchedTwicePerMessage(t *testing.T) {
	store := &watchedSearch{Store: harness.NewStore(t)}
	store.Searcher = store.Store.(journal.Searcher)
	newStore = func(testing.TB) journal.Store { return store }
	defer func() { newStore = harness.NewStore }()
	f := newChatFixture(t)
	f.complete(dialog("a"), "I read: a", inThread)
	store.count.Store(0)
	store.byThread.Store(0)
	second := f.complete(dialog("a", "I read: a", "b"), "I read: b", inThread)
	if got := store.count.Load(); got != 2 {
		t.Errorf("a further message took %d searches, want one for the newest Run and one for earlier attempts", got)
	}
	if got := store.byThread.Load(); got != 1 {
		t.Errorf("a further message searched %d times for its thread's conversations, want once", got)
	}

	store.misses.Store(true)
	if again := f.complete(dialog("a", "I read: a", "b"), "I read: b", inThread); again != second {
		t.Errorf("a repeated request started run %s", again)
	}
	f.wantRuns(2)
}
