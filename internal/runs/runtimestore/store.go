// Package runtimestore holds the wrappers that a runtime puts around its journal. [Reporting] counts and logs warnings.
// [Store], for a durable journal, detects stalled appends, passes appends through the failover guard, routes hints to
// the process's scheduler, and caches the records of unfinished Runs.
package runtimestore

import (
	"context"

	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/core/wakeup"
	"github.com/psych-systems/psych-go/internal/runs/failover"
	"github.com/psych-systems/psych-go/internal/storage/connshare"
	"github.com/psych-systems/psych-go/journal"
)

// Store is a runtime's journal. It is safe for concurrent use.
type Store struct {
	wakeup.Diverted
	// Guard is nil if the store cannot fail over.
	Guard *failover.Guard
	// Memory holds the cached records. If it is nil, none are cached.
	Memory *membudget.Budget

	// stalls is nil in the store through which the guard appends.
	stalls *stalls
	before Hook
}

// Hook is called before each append, which fails with its error.
type Hook func(ctx context.Context, runID string, expected int64, records []journal.Record) error

// New wraps a store. wake receives the hints, and must not block. before may be nil.
func New(store journal.Store, wake func(wakeup.Hint), before Hook, options failover.Options) (*Store, error) {
	hinted := wakeup.Diverted{Store: store, To: wake}
	// The guard's own appends bypass it, and are not counted twice.
	guard, err := failover.New(&Store{Diverted: hinted, before: before}, options)
	return &Store{Diverted: hinted, Guard: guard, stalls: &stalls{store: store}, before: before}, err
}

// WithoutClaims returns a store that drops [wakeup.Claimable] hints. It is for writers that continue the Run themselves,
// as a parent does after it has passed an approval to its child. Another process would only compete with them.
func WithoutClaims(store journal.Store) journal.Store {
	whole, ok := store.(*Store)
	if !ok {
		return store
	}
	unclaiming := *whole
	unclaiming.To = func(hint wakeup.Hint) {
		if hint.Kind != wakeup.Claimable {
			whole.Wake(hint)
		}
	}
	return &unclaiming
}

// Append implements [journal.Store].
func (s *Store) Append(ctx context.Context, runID string, expected int64, records []journal.Record) (err error) {
	if s.stalls != nil {
		s.stalls.begin()
		defer func() { s.stalls.end(err) }()
		ctx = connshare.WithWaitObserver(ctx, s.stalls)
	}
	if s.before != nil {
		if err := s.before(ctx, runID, expected, records); err != nil {
			return err
		}
	}
	if s.Guard != nil {
		return s.Guard.Append(ctx, runID, expected, records)
	}
	return s.Store.Append(ctx, runID, expected, records)
}

// Stalled returns an error while appends are stalled.
func (s *Store) Stalled() error { return s.stalls.err() }
