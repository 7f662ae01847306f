package lifecycle

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/storage/connshare"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/internal/tenant/registry"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
)

// steadyStore simulates a tenant whose Runs finish at a constant rate, and one whose deletions fail.
type steadyStore struct {
	journal.Store
	journal.Deleter
	start              time.Time
	perSecond, deleted int
	busy               time.Duration
}

func (*steadyStore) Durable() bool { return true }

func (s *steadyStore) stored(before time.Time) int {
	return max(int(before.Sub(s.start).Seconds())*s.perSecond-s.deleted, 0)
}

func (*steadyStore) RunTenants(context.Context, string, int) ([]string, error) {
	return []string{"broken", "steady"}, nil
}

func (s *steadyStore) DeleteRuns(_ context.Context, d journal.Deletion) (int, error) {
	if d.Tenant == "broken" {
		return 0, errors.New("broken")
	}
	const cost = 100 * time.Millisecond
	time.Sleep(cost)
	n := min(d.Limit, s.stored(d.FinishedBefore))
	s.deleted, s.busy = s.deleted+n, s.busy+cost
	return n, nil
}

func TestSweep_LimitsStoreLoadAndKeepsUpWithExpiry(t *testing.T) {
	// The slowest pace deletes eight Runs per second from this store.
	for perSecond, maxShare := range map[int]float64{6: 0.1, 50: 0.35} {
		testenv.Bubble(t, func(t *testing.T) {
			store := &steadyStore{start: time.Now(), perSecond: perSecond}
			replica, err := registry.Load(t.Context(), storeext.Resolve(store), nil, zap.NewNop())
			m := &Manager{Store: store, Features: storeext.Resolve(store), Registry: replica, Planes: policy.NewPlanes(&policy.Policy{}, nil), Logger: zap.NewNop()}
			if err := errors.Join(err, m.SetRetention(journal.Retention{Runs: journal.Period(time.Minute)})); err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			m.Run(ctx)
			if kept, share := store.stored(time.Now())/perSecond, store.busy.Hours(); kept < 60 || kept > 180 || share > maxShare {
				t.Errorf("at %d Runs/s, %d seconds of Runs remain and deletion took %.2f of the time", perSecond, kept, share)
			}
		})
	}
}

// lockedStore is a steadyStore in which another client has locked the rows of the first tenant.
type lockedStore struct{ *steadyStore }

func (s lockedStore) DeleteRuns(ctx context.Context, d journal.Deletion) (int, error) {
	if d.Tenant == "steady" {
		return s.steadyStore.DeleteRuns(ctx, d)
	}
	return 0, connshare.RetryLocked(ctx, func() error {
		time.Sleep(100 * time.Millisecond)
		return connshare.ErrLocked
	})
}

func TestSweep_SkipsLockedTenant(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		store := lockedStore{&steadyStore{start: time.Now().Add(-61 * time.Second), perSecond: 1}}
		replica, err := registry.Load(t.Context(), storeext.Resolve(store), nil, zap.NewNop())
		m := &Manager{Store: store, Features: storeext.Resolve(store), Registry: replica, Planes: policy.NewPlanes(&policy.Policy{}, nil), Logger: zap.NewNop()}
		if err := errors.Join(err, m.SetRetention(journal.Retention{Runs: journal.Period(time.Minute)})); err != nil {
			t.Fatal(err)
		}
		started := time.Now()
		deleted, err := m.Sweep(t.Context())
		// Each batch of the other tenant is followed by a pause of nine times its duration.
		if lost := time.Since(started) - 10*store.busy; deleted != 1 || !errors.Is(err, connshare.ErrLocked) || lost > time.Second {
			t.Errorf("Sweep = %d, %v, and waited %v for the locked tenant", deleted, err, lost)
		}
	})
}

func newSweepingManager(t *testing.T, logger *zap.Logger) *Manager {
	store := &steadyStore{start: time.Now()}
	features := storeext.Resolve(store)
	replica, err := registry.Load(t.Context(), features, nil, zap.NewNop())
	m := &Manager{Store: store, Features: features, Registry: replica, Planes: policy.NewPlanes(&policy.Policy{}, nil), Logger: logger}
	if err := errors.Join(err, m.SetRetention(journal.Retention{Runs: journal.Day})); err != nil {
		t.Fatal(err)
	}
	return m
}

func TestSweep_LogsAndCountsFailure(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		core, logs := observer.New(zap.WarnLevel)
		m := newSweepingManager(t, zap.New(core))
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		m.sweepLoop(ctx)
		_, _ = m.Sweep(ctx) // an interrupted sweep is no failure
		const want = `cannot delete the expired Runs of tenant "broken": broken`
		if m.FailedSweeps() != 1 || logs.Len() != 1 || logs.All()[0].ContextMap()["error"] != want {
			t.Errorf("counted %d failures, and logged %v", m.FailedSweeps(), logs.All())
		}
	})
}

// keptRuns has three agent Runs that must stay, and passes one of them in each step.
type keptRuns struct {
	storeext.Deleter
	onStep func(after int64)
}

func (k keptRuns) SweepRuns(_ context.Context, d journal.Deletion, after storeext.Position) (storeext.Swept, error) {
	if d.Tenant != "steady" || d.Kind != journal.KindAgent || after.Row == 3 {
		return storeext.Swept{Done: true}, nil
	}
	time.Sleep(time.Second)
	k.onStep(after.Row)
	return storeext.Swept{Next: storeext.Position{Row: after.Row + 1}}, nil
}

func TestSweep_KeepsItsPositionUntilThePeriodChanges(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		m := newSweepingManager(t, zap.NewNop())
		var positions []int64
		m.Features.Deleter = keptRuns{m.Features.Deleter, func(after int64) {
			positions = append(positions, after)
			if len(positions) == 2 {
				m.SetRetention(journal.Retention{Runs: journal.Period(time.Hour)})
			}
		}}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := m.expireRuns(ctx, 0); err != nil || !slices.Equal(positions, []int64{0, 1, 0, 1, 2}) {
			t.Errorf("searched after %v: %v", positions, err)
		}
	})
}
