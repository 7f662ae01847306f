package group_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/psych-systems/psych-go/internal/base/fair"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/group"
)

func begins(id string) []journal.Record {
	return []journal.Record{{RunID: id, Seq: 1, At: time.Unix(1, 0), Entry: journal.RunStarted{Owner: "p"}}}
}

// disk commits slowly, as a disk does, and notes the sizes of its groups.
type disk struct {
	groups []int
	answer func([]*group.Append) ([]error, error)
}

func (d *disk) commit(appends []*group.Append) ([]error, error) {
	time.Sleep(5 * time.Millisecond)
	d.groups = append(d.groups, len(appends))
	if d.answer == nil {
		return make([]error, len(appends)), nil
	}
	return d.answer(appends)
}

func TestManyAppendsShareACommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := &disk{}
		queue := group.NewQueue(disk.commit)
		var appending sync.WaitGroup
		for run := range 64 {
			appending.Go(func() {
				for i := range 10 {
					id := fmt.Sprint(run, "-", i)
					if err := queue.Append(t.Context(), id, 0, begins(id)); err != nil {
						t.Error(err)
					}
				}
			})
		}
		appending.Wait()
		if !queue.Close() || queue.Close() {
			t.Error("a queue ends more than once")
		}
		if len(disk.groups) > 20 {
			t.Errorf("640 appends took %d commits: %v", len(disk.groups), disk.groups)
		}
	})
}

func TestEachAppendHasItsOwnAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broken := errors.New("the disk is broken")
		whole := false
		disk := &disk{answer: func(appends []*group.Append) ([]error, error) {
			refused := make([]error, len(appends))
			for i, one := range appends {
				if one.RunID == "taken" {
					refused[i] = one.Conflict(7)
				}
			}
			if whole {
				return nil, broken
			}
			return refused, nil
		}}
		queue := group.NewQueue(disk.commit)
		defer queue.Close()
		answers := func() (taken, other error) {
			var asking sync.WaitGroup
			asking.Go(func() { taken = queue.Append(t.Context(), "taken", 0, begins("taken")) })
			asking.Go(func() { other = queue.Append(t.Context(), "other", 0, begins("other")) })
			asking.Wait()
			return taken, other
		}
		taken, other := answers()
		if conflict, ok := errors.AsType[*journal.Conflict](taken); !ok || conflict.Actual != 7 || other != nil {
			t.Errorf("the answers are %v and %v", taken, other)
		}
		whole = true
		if taken, other := answers(); !errors.Is(taken, broken) || !errors.Is(other, broken) {
			t.Errorf("the answers of a commit that failed are %v and %v", taken, other)
		}
	})
}

func TestWhatWaitsIsWrittenBeforeTheEndAndNothingAfterIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := &disk{}
		queue := group.NewQueue(disk.commit)
		var appending sync.WaitGroup
		for i := range 10 {
			appending.Go(func() {
				id := fmt.Sprint(i)
				if err := queue.Append(t.Context(), id, 0, begins(id)); err != nil {
					t.Error(err)
				}
			})
		}
		synctest.Wait()
		queue.Close()
		appending.Wait()
		if err := queue.Append(t.Context(), "late", 0, begins("late")); !errors.Is(err, journal.ErrClosed) {
			t.Errorf("an append after the end got %v", err)
		}
	})
}

// One that waits no longer has its answer at once, whatever becomes of what it gave.
func TestAnAppendEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := &disk{}
		queue := group.NewQueue(disk.commit)
		defer queue.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		began := time.Now()
		if err := queue.Append(ctx, "run", 0, begins("run")); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("it got %v", err)
		}
		if waited := time.Since(began); waited != time.Millisecond {
			t.Errorf("it waited %v", waited)
		}
		if err := queue.Append(ctx, "run", 0, begins("run")); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("one that is over before it begins got %v", err)
		}
	})
}

func TestAppend_TenantsTakeTurnsWhenTheQueueIsFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		commits, globexCommit := 0, 0
		queue := group.NewQueue((&disk{answer: func(appends []*group.Append) ([]error, error) {
			if commits++; slices.ContainsFunc(appends, func(one *group.Append) bool { return one.RunID == "globex" }) {
				globexCommit = commits
			}
			return make([]error, len(appends)), nil
		}}).commit)
		var callers sync.WaitGroup
		add := func(tenant string) {
			if err := queue.Append(fair.WithTenant(t.Context(), tenant), tenant, 0, begins(tenant)); err != nil {
				t.Error(err)
			}
		}
		for range 6 * group.Most {
			callers.Go(func() { add("acme") })
		}
		synctest.Wait()
		add("globex")
		callers.Wait()
		queue.Close()
		if globexCommit != 2 { // the first commit was in progress
			t.Errorf("the other tenant's append was in commit %d of %d", globexCommit, commits)
		}
	})
}
