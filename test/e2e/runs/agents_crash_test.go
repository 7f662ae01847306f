package runs_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
)

var errCrashed = errors.New("the process has crashed")

// crashing is the store of a process that dies once it has made a number of appends. The last one is stored, but the
// process does not learn that.
type crashing struct {
	journal.Store
	mu   sync.Mutex
	left int
}

func (c *crashing) crashed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.left <= 0
}

func (c *crashing) Append(ctx context.Context, id string, expected int64, records []journal.Record) error {
	c.mu.Lock()
	c.left--
	left := c.left
	c.mu.Unlock()
	if left < 0 {
		return errCrashed
	}
	if err := c.Store.Append(ctx, id, expected, records); left > 0 {
		return err
	}
	return errCrashed
}

func (c *crashing) Renew(ctx context.Context, owner string, lease time.Duration) ([]string, error) {
	if c.crashed() {
		return nil, errCrashed
	}
	return c.Store.Renew(ctx, owner, lease)
}

func TestCrash_AtEachAppendLeavesOneChildPerCall(t *testing.T) {
	testenv.Gate(t, "takes seconds")
	for appends, crashed := 1, true; crashed && !t.Failed(); appends++ {
		t.Run(fmt.Sprint(appends), func(t *testing.T) {
			crashed = false
			harness.Virtual(t, func(t testing.TB) {
				shared := harness.NewStore(t)
				store := &crashing{Store: shared, left: appends}
				first := newTreeFixture(t, psych.Options{Store: store, Approvals: harness.NoApprovals}, nil)
				_, _ = first.Start(t.Context(), harness.Acme, first.version, "child:leaf:crm__write,child:stop") // it may crash here
				time.Sleep(time.Second)
				crashed = store.crashed()
				_ = first.Close(harness.Timeout(t, time.Second)) // it cannot release its Runs

				second := newTreeFixture(t, psych.Options{Store: shared, Approvals: harness.NoApprovals}, nil)
				second.claimRuns()
				want := slices.Repeat([]string{"completed"}, 4)
				for start := time.Now(); !slices.Equal(second.statuses(), want) && time.Since(start) < 3*time.Minute; {
					time.Sleep(5 * time.Second)
				}
				if got := second.statuses(); !slices.Equal(got, want) || first.server.Writes.Load() > 1 {
					t.Errorf("the Runs are %v, and wrote %d times", got, first.server.Writes.Load())
				}
			})
		})
	}
}
