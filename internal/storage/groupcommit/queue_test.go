package groupcommit_test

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
	"github.com/psych-systems/psych-go/internal/storage/groupcommit"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
)

func startRecords(id string) []journal.Record {
	return []journal.Record{{RunID: id, Seq: 1, At: time.Unix(1, 0), Entry: journal.RunStarted{Owner: "p"}}}
}

// disk simulates slow commits and records their group sizes.
type disk struct {
	groups []int
	result func([]*groupcommit.Append) ([]error, error)
}

func (d *disk) commit(appends []*groupcommit.Append) ([]error, error) {
	time.Sleep(5 * time.Millisecond)
	d.groups = append(d.groups, len(appends))
	if d.result == nil {
		return make([]error, len(appends)), nil
	}
	return d.result(appends)
}

func TestQueue_BatchesConcurrentAppends(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		disk := &disk{}
		queue := groupcommit.NewQueue(disk.commit)
		var appending sync.WaitGroup
		for run := range 64 {
			appending.Go(func() {
				for i := range 10 {
					id := fmt.Sprint(run, "-", i)
					if err := queue.Append(t.Context(), id, 0, startRecords(id)); err != nil {
						t.Error(err)
					}
				}
			})
		}
		appending.Wait()
		if !queue.Close() || queue.Close() {
			t.Error("Close must return true exactly once")
		}
		if len(disk.groups) > 20 {
			t.Errorf("640 appends took %d commits: %v", len(disk.groups), disk.groups)
		}
	})
}

func TestQueue_ReturnsResultPerAppend(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		broken := errors.New("the disk is broken")
		failAll := false
		disk := &disk{result: func(appends []*groupcommit.Append) ([]error, error) {
			refused := make([]error, len(appends))
			for i, one := range appends {
				if one.RunID == "conflicting" {
					refused[i] = one.Conflict(7)
				}
			}
			if failAll {
				return nil, broken
			}
			return refused, nil
		}}
		queue := groupcommit.NewQueue(disk.commit)
		defer queue.Close()
		results := func() (conflicting, other error) {
			var callers sync.WaitGroup
			callers.Go(func() { conflicting = queue.Append(t.Context(), "conflicting", 0, startRecords("conflicting")) })
			callers.Go(func() { other = queue.Append(t.Context(), "other", 0, startRecords("other")) })
			callers.Wait()
			return conflicting, other
		}
		conflicting, other := results()
		if conflict, ok := errors.AsType[*journal.Conflict](conflicting); !ok || conflict.Actual != 7 || other != nil {
			t.Errorf("Append returned %v and %v", conflicting, other)
		}
		failAll = true
		if conflicting, other := results(); !errors.Is(conflicting, broken) || !errors.Is(other, broken) {
			t.Errorf("the results of a commit that failed are %v and %v", conflicting, other)
		}
	})
}

func TestClose_FlushesQueueAndRejectsLaterAppends(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		disk := &disk{}
		queue := groupcommit.NewQueue(disk.commit)
		var appending sync.WaitGroup
		for i := range 10 {
			appending.Go(func() {
				id := fmt.Sprint(i)
				if err := queue.Append(t.Context(), id, 0, startRecords(id)); err != nil {
					t.Error(err)
				}
			})
		}
		synctest.Wait()
		queue.Close()
		appending.Wait()
		if err := queue.Append(t.Context(), "late", 0, startRecords("late")); !errors.Is(err, journal.ErrClosed) {
			t.Errorf("an append after Close got %v", err)
		}
	})
}

// Append returns as soon as its context is done, even if the records are still written.
func TestAppend_ReturnsWhenContextIsDone(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		disk := &disk{}
		queue := groupcommit.NewQueue(disk.commit)
		defer queue.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		began := time.Now()
		if err := queue.Append(ctx, "run", 0, startRecords("run")); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("it got %v", err)
		}
		if waited := time.Since(began); waited != time.Millisecond {
			t.Errorf("it waited %v", waited)
		}
		if err := queue.Append(ctx, "run", 0, startRecords("run")); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("an expired context got %v", err)
		}
	})
}

func TestAppend_TenantsTakeTurnsWhenTheQueueIsFull(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		commits, globexCommit := 0, 0
		queue := groupcommit.NewQueue((&disk{result: func(appends []*groupcommit.Append) ([]error, error) {
			if commits++; slices.ContainsFunc(appends, func(one *groupcommit.Append) bool { return one.RunID == "globex" }) {
				globexCommit = commits
			}
			return make([]error, len(appends)), nil
		}}).commit)
		var callers sync.WaitGroup
		add := func(tenant string) {
			if err := queue.Append(fair.WithTenant(t.Context(), tenant), tenant, 0, startRecords(tenant)); err != nil {
				t.Error(err)
			}
		}
		for range 6 * groupcommit.Most {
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
