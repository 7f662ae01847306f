package group

import (
	"cmp"
	"context"
	"runtime"
	"slices"
	"sync"

	"github.com/psych-systems/psych-go/internal/base/fair"
	"github.com/psych-systems/psych-go/journal"
)

const (
	// Most is how many appends share one commit at most.
	Most = 512
	// mostYields is how often in a row others are let run while nobody comes of those who
	// may. It costs a few microseconds where nobody wants to, and a commit takes hundreds.
	mostYields = 64
)

// Commit writes a group in one transaction. It returns for each append why it was
// refused, nil for one that was written; or an error where none was. An append that is
// refused leaves no trace, and none on its neighbours.
type Commit func(group []*Append) (refused []error, err error)

// Queue hands appends to a commit, a group at a time. It is safe for concurrent use.
type Queue struct {
	encoder journal.Encoder
	commit  Commit
	waiting chan *Append
	ended   chan struct{}
	// replies holds empty channels for Append.done.
	replies sync.Pool
	// likely is how many may come soon: those who were answered just now, and those who
	// waited already.
	likely int

	// using is held while an append is queued, so that none comes after the end.
	using  sync.RWMutex
	closed bool
}

// NewQueue begins to hand groups to commit, in one goroutine that ends with
// [Queue.Close].
func NewQueue(commit Commit) *Queue {
	q := &Queue{commit: commit, waiting: make(chan *Append, Most), ended: make(chan struct{})}
	q.replies.New = func() any { return make(chan error, 1) }
	go q.work()
	return q
}

// Append has records written, which must be the next ones of the Run's log. One whose
// context ends may be written all the same. After [Queue.Close] it fails with
// [journal.ErrClosed].
func (q *Queue) Append(ctx context.Context, runID string, expected int64, records []journal.Record) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	one, err := newAppend(&q.encoder, runID, expected, records)
	if err != nil {
		return err
	}
	one.tenant, one.abandoned, one.done = fair.Tenant(ctx), ctx.Err, q.replies.Get().(chan error)
	if err := q.enqueue(ctx, one); err != nil {
		return err
	}
	select {
	case err := <-one.done:
		q.replies.Put(one.done) // only here: an abandoned append may still get its reply
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (q *Queue) enqueue(ctx context.Context, one *Append) error {
	q.using.RLock()
	defer q.using.RUnlock()
	if q.closed {
		return journal.ErrClosed
	}
	select {
	case q.waiting <- one:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Close takes nothing more, has what waits written and returns when it is; first is
// false where another call came before.
func (q *Queue) Close() (first bool) {
	q.using.Lock()
	first, q.closed = !q.closed, true
	q.using.Unlock()
	if first {
		close(q.waiting)
	}
	<-q.ended
	return first
}

func (q *Queue) work() {
	defer close(q.ended)
	backlog := make([]*Append, 0, Most)
	for {
		if len(backlog) == 0 {
			first, open := <-q.waiting
			if !open {
				return
			}
			backlog = append(backlog, first)
		}
		// Retries pile up during an outage. Only those with a waiting caller are written.
		backlog = slices.DeleteFunc(q.gather(backlog), func(one *Append) bool { return one.abandoned() != nil })
		if len(backlog) == 0 {
			continue
		}
		group := nextGroup(backlog)
		refused, err := q.commit(group)
		q.likely = min(len(backlog)+len(q.waiting), Most)
		for i, one := range group {
			if err != nil {
				one.done <- err
			} else {
				one.done <- refused[i]
			}
		}
		backlog = slices.Delete(backlog, 0, len(group))
	}
}

// nextGroup returns the start of the backlog. If not all of it fits, it first reorders it so that
// tenants take turns. One sort per commit costs far less than a semaphore for each append.
func nextGroup(backlog []*Append) []*Append {
	if len(backlog) <= Most {
		return backlog
	}
	turns := map[string]int{}
	for _, one := range backlog {
		one.turn = turns[one.tenant]
		turns[one.tenant]++
	}
	slices.SortStableFunc(backlog, func(a, b *Append) int { return cmp.Compare(a.turn, b.turn) })
	return backlog[:Most:Most]
}

// gather adds what waits to a group. Those who were answered together come back
// together, a moment after each other, and are let come.
func (q *Queue) gather(group []*Append) []*Append {
	for yields := 0; ; {
		select {
		case next, open := <-q.waiting:
			if !open {
				return group
			}
			group = append(group, next)
			yields = 0
		default:
			if yields == mostYields || len(group) >= q.likely {
				return group
			}
			yields++
			runtime.Gosched()
		}
	}
}
