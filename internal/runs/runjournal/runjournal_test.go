package runjournal

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/base/fair"
	"github.com/psych-systems/psych-go/internal/storage/connshare"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
)

const lease = 10 * time.Second

// busyStore has one connection for reads, each of which takes a second. An append is so slow that its Run must confirm it.
type busyStore struct {
	journal.Store

	reads *connshare.Share
}

func (busyStore) Durable() bool { return true }

func (busyStore) Append(context.Context, string, int64, []journal.Record) error {
	time.Sleep(lease)
	return nil
}

func (s busyStore) Read(ctx context.Context, _ string, _ int64) ([]journal.Record, error) {
	return nil, s.reads.Do(ctx, fair.Tenant(ctx), func() error {
		time.Sleep(time.Second)
		return nil
	})
}

func TestJournal_ConfirmsOwnershipAheadOfItsTenantsOtherReads(t *testing.T) {
	for name, test := range map[string]struct {
		operation func(context.Context, *Journal) error
		within    time.Duration
	}{
		"Confirm": {func(ctx context.Context, j *Journal) error { return j.Confirm(ctx) }, 2 * time.Second},
		"Append":  {func(ctx context.Context, j *Journal) error { return j.Append(ctx, 0, nil) }, lease + 2*time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Bubble(t, func(t *testing.T) {
				store := busyStore{reads: connshare.New(1)}
				var readers sync.WaitGroup
				defer readers.Wait()
				ctx, cancel := context.WithTimeout(fair.WithTenant(t.Context(), "acme"), time.Hour)
				defer cancel()
				for range 20 { // the queue is always twice as long as the lease
					readers.Go(func() {
						for ctx.Err() == nil {
							_, _ = store.Read(ctx, "other", 0)
						}
					})
				}
				synctest.Wait()
				j := New(Options{
					Tenant:     "acme",
					Shared:     store,
					Lease:      lease,
					LeaseUntil: func() time.Time { return time.Now().Add(lease) },
					Logger:     zap.NewNop(),
				})
				started := time.Now()
				err := test.operation(ctx, j)
				if took := time.Since(started); err != nil || took > test.within {
					t.Errorf("got %v after %v, want success within %v", err, took, test.within)
				}
			})
		})
	}
}
