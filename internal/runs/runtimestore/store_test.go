package runtimestore

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/psych-systems/psych-go/internal/core/wakeup"
	"github.com/psych-systems/psych-go/internal/runs/failover"
	"github.com/psych-systems/psych-go/internal/storage/connshare"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
)

func wrap(t *testing.T, store journal.Store, wake func(wakeup.Hint)) *Store {
	t.Helper()
	wrapped, err := New(store, wake, nil, failover.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return wrapped
}

func TestWithoutClaims_DropsOnlyClaimableHints(t *testing.T) {
	var got []string
	store := wrap(t, scriptedAppends{}, func(hint wakeup.Hint) { got = append(got, hint.RunID) })
	WithoutClaims(store).(wakeup.Waker).Wake(wakeup.Hint{RunID: "dropped", Kind: wakeup.Claimable})
	WithoutClaims(store).(wakeup.Waker).Wake(wakeup.Hint{RunID: "owned", Kind: wakeup.Owned})
	store.Wake(wakeup.Hint{RunID: "claimable", Kind: wakeup.Claimable})
	if want := []string{"owned", "claimable"}; !slices.Equal(got, want) {
		t.Errorf("woke %v, want %v", got, want)
	}
}

type scriptedAppends struct {
	journal.Store
	results chan error
}

func (s scriptedAppends) Append(context.Context, string, int64, []journal.Record) error {
	return <-s.results
}

func TestStore_ReportsStallAndRecovery(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		results := make(chan error)
		store := wrap(t, scriptedAppends{results: results}, nil)
		var stalled []bool
		sample := func(after time.Duration) {
			time.Sleep(after)
			stalled = append(stalled, store.Stalled() != nil)
		}
		for _, result := range []error{nil, errors.New("disk full")} {
			go store.Append(t.Context(), "run", 0, nil)
			sample(time.Second)
			sample(stallAfter)
			results <- result
			sample(time.Second)
		}
		sample(failureMemory)
		if want := []bool{false, true, false, false, true, true, false}; !slices.Equal(stalled, want) {
			t.Errorf("stalled = %v, want %v", stalled, want)
		}
	})
}

// lockedAppends has one append that waits for locked rows.
type lockedAppends struct{ scriptedAppends }

func (lockedAppends) LockedAppends() int { return 1 }

func TestStore_IgnoresLockedTenant(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		results := make(chan error)
		store := wrap(t, lockedAppends{scriptedAppends{results: results}}, nil)
		var stalled []bool
		for range 2 {
			go store.Append(t.Context(), "run", 0, nil)
			for _, wait := range []time.Duration{time.Second, stallAfter} {
				time.Sleep(wait)
				stalled = append(stalled, store.Stalled() != nil)
			}
		}
		results <- connshare.ErrLocked
		results <- connshare.ErrLocked
		synctest.Wait()
		if got, want := append(stalled, store.Stalled() != nil), []bool{false, false, false, true, false}; !slices.Equal(got, want) {
			t.Errorf("stalled = %v, want %v", got, want)
		}
	})
}

// readsFirst uses a pooled connection for each append, as PostgreSQL's journal does after a repeated request.
type readsFirst struct {
	scriptedAppends
	pool *connshare.Share
}

func (s readsFirst) Append(ctx context.Context, _ string, _ int64, _ []journal.Record) error {
	return s.pool.Do(ctx, "acme", func() error { return <-s.results })
}

// ServerID makes the appends pass through the failover guard.
func (readsFirst) ServerID(context.Context) (int64, error) { return 1, nil }

func TestStore_IgnoresWaitForBusyPool(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		results := make(chan error)
		pool := connshare.New(1)
		store := wrap(t, readsFirst{scriptedAppends{results: results}, pool}, nil)
		if store.Guard == nil {
			t.Fatal("the store has no guard")
		}
		const busyFor = 50 * time.Second
		go pool.Do(t.Context(), "other", func() error {
			time.Sleep(busyFor)
			return nil
		})
		synctest.Wait()
		// The first two appends time out while they wait. The third gets the connection, and then hangs.
		for _, delay := range []time.Duration{0, 5 * time.Second, 40 * time.Second} {
			time.AfterFunc(delay, func() { _ = store.Append(t.Context(), "run", 0, nil) })
		}
		for started := time.Now(); time.Since(started) <= busyFor+stallAfter; time.Sleep(time.Second) {
			if err := store.Stalled(); err != nil {
				t.Errorf("after %s: %v", time.Since(started), err)
			}
		}
		if store.Stalled() == nil {
			t.Error("an append that hangs with its connection is not stalled")
		}
		results <- nil
	})
}
