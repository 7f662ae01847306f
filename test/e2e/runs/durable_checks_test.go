package runs_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
)

// fullDiskStore fails lease renewals while full is set. Reads still work.
type fullDiskStore struct {
	journal.Store

	full atomic.Bool
}

func (f *fullDiskStore) Renew(ctx context.Context, owner string, lease time.Duration) ([]string, error) {
	if f.full.Load() {
		return nil, errors.New("the disk is full")
	}
	return f.Store.Renew(ctx, owner, lease)
}

func TestChecks_ReportsUnwritableStore(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		store := &fullDiskStore{Store: harness.NewStore(t)}
		runtime := newDurableRuntime(t, store, harness.ByInput(), nil)
		for _, is := range []bool{false, true, false} {
			store.full.Store(is)
			harness.Eventually(t, "the check reflects the store's state", func() bool {
				check := runtime.Checks(t.Context())[1]
				return check.What == "store" && check.Why == map[bool]string{true: "the disk is full"}[is]
			})
		}
	})
}
