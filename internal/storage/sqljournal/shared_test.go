package sqljournal

import (
	"context"
	"errors"
	"math"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/fair"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/storage/connshare"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
)

func share(db DB) Shared {
	return Shared{DB: db, Reads: connshare.New(4).Do, Writes: connshare.New(4).Do}
}

func TestShared_TenantLeavesConnectionsToOthers(t *testing.T) {
	for name, test := range map[string]struct {
		call        func(ctx context.Context, s *Store) error
		connections int32
	}{
		"reads":  {func(ctx context.Context, s *Store) error { return second(Read(ctx, s, "run", 0)) }, 3},
		"writes": {func(ctx context.Context, s *Store) error { return s.RemoveDelivery(ctx, journal.Delivery{}) }, 3},
		"conversations": {func(ctx context.Context, s *Store) error {
			return second(s.Conversations(ctx, journal.Filter{Query: journal.Query{Tenant: fair.Tenant(ctx), Limit: 1000}}))
		}, 1},
	} {
		testenv.Bubble(t, func(t *testing.T) {
			db := &slowDB{read: time.Second, write: time.Second}
			s := New(share(db), math.MaxInt)
			var noisy sync.WaitGroup
			defer noisy.Wait()
			for range 100 {
				noisy.Go(func() {
					if err := test.call(fair.WithTenant(t.Context(), "noisy"), s); err != nil && failure.KindOf(err) != failure.KindBusy {
						t.Errorf("%s: the noisy tenant got %v, want Busy", name, err)
					}
				})
			}
			synctest.Wait()
			active, started := db.active.Load(), time.Now()
			err := test.call(fair.WithTenant(t.Context(), "quiet"), s)
			if took := time.Since(started); err != nil || took != time.Second || active != test.connections {
				t.Errorf("%s: the noisy tenant has %d connections, and a call of 1s took %v: %v", name, active, took, err)
			}
		})
	}
}

func TestShared_SlowCountDelaysNoRequest(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		s := New(Shared{DB: &slowDB{read: time.Second}, Reads: connshare.New(2).Do}, math.MaxInt)
		for _, tenant := range []string{"", "large"} {
			var counting sync.WaitGroup
			counting.Go(func() { _, _ = s.CountStored(t.Context(), inventory.DefinitionQuota.Name, "large", 1) })
			synctest.Wait()
			started := time.Now()
			_, err := s.AdminRevision(fair.WithTenant(t.Context(), tenant))
			if took := time.Since(started); err != nil || took != time.Second {
				t.Errorf("a read of 1s by the tenant %q took %v: %v", tenant, took, err)
			}
			counting.Wait()
			time.Sleep(time.Hour) // the count is no longer reused
		}
	})
}

func TestShared_WaitEndsWhenInterrupted(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		down, reads := errors.New("the database is down"), connshare.New(1)
		reads.Interrupt = func(context.Context) error { return down }
		err := reads.Do(t.Context(), "first", func() error { return reads.Do(connshare.WithRequest(t.Context()), "second", nil) })
		if !errors.Is(err, down) {
			t.Errorf("got %v, want %v", err, down)
		}
	})
}

func second[T any](_ T, err error) error { return err }

// losingDB loses the response to its first commit, and then repeats the transaction as pgdatabase does.
type losingDB struct {
	slowDB
	lost bool
}

func (d *losingDB) Write(ctx context.Context, write func(context.Context, Tx) error) error {
	if err := write(ctx, nil); err != nil || d.lost {
		return err
	}
	d.lost = true
	return write(ctx, nil)
}

func TestShared_RetriesLockedWriteThatMayHaveCommitted(t *testing.T) {
	for _, test := range []struct {
		results []error
		want    error
	}{
		{[]error{connshare.ErrLocked}, connshare.ErrLocked},
		{[]error{nil, connshare.ErrLocked, connshare.ErrLocked, nil}, nil},
	} {
		testenv.Bubble(t, func(t *testing.T) {
			attempts := 0
			err := share(&losingDB{}).Write(connshare.WithoutRetry(t.Context()), func(context.Context, Tx) error {
				attempts++
				return test.results[attempts-1]
			})
			if !errors.Is(err, test.want) || attempts != len(test.results) {
				t.Errorf("got %v after %d attempts, want %v after %d", err, attempts, test.want, len(test.results))
			}
		})
	}
}
