package groupcommit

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
	// Most is the maximum number of appends in one commit.
	Most = 512
	// maxYields limits how many times in a row [Queue.gather] yields the processor while it waits for more appends to
	// join a group. The yields cost a few microseconds on an idle system, whereas a commit takes hundreds.
	maxYields = 64
)

// Commit writes a group of appends in one transaction. If the whole transaction fails, it returns err. Otherwise
// refused[i] is nil if group[i] was written, or the reason why it was rejected, such as a conflict. A rejected append
// writes nothing and does not affect the others.
type Commit func(group []*Append) (refused []error, err error)

// Queue collects appends and commits them in groups. It is safe for concurrent use.
type Queue struct {
	encoder journal.Encoder
	commit  Commit
	waiting chan *Append
	done    chan struct{}
	// replies pools the channels for Append.done, to save an allocation per append.
	replies sync.Pool
	// expected estimates the size of the next group: the callers of the last group plus those that were
	// already queued.
	expected int

	// closeMu is read-locked while an append is queued, so that none is sent after Close.
	closeMu sync.RWMutex
	closed  bool
}

// NewQueue starts a goroutine that passes groups to commit until [Queue.Close] is called.
func NewQueue(commit Commit) *Queue {
	q := &Queue{commit: commit, waiting: make(chan *Append, Most), done: make(chan struct{})}
	q.replies.New = func() any { return make(chan error, 1) }
	go q.work()
	return q
}

// Append writes records, which must be the next ones in the Run's log. They may be written even if ctx is
// cancelled. After [Queue.Close] it fails with [journal.ErrClosed].
func (q *Queue) Append(ctx context.Context, runID string, expected int64, records []journal.Record) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	pending, err := newAppend(ctx, &q.encoder, runID, expected, records)
	if err != nil {
		return err
	}
	pending.tenant = fair.Tenant(ctx)
	pending.abandoned = ctx.Err
	pending.done = q.replies.Get().(chan error)
	if err := q.enqueue(ctx, pending); err != nil {
		return err
	}
	select {
	case err := <-pending.done:
		// The channel can be reused only after its reply has been received. If ctx is done first, the reply may still
		// arrive, and would be taken for that of another append.
		q.replies.Put(pending.done)
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (q *Queue) enqueue(ctx context.Context, pending *Append) error {
	q.closeMu.RLock()
	defer q.closeMu.RUnlock()
	if q.closed {
		return journal.ErrClosed
	}
	select {
	case q.waiting <- pending:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Close stops accepting appends and waits until the queued ones are written. It reports whether this was the
// first call.
func (q *Queue) Close() (first bool) {
	q.closeMu.Lock()
	first = !q.closed
	q.closed = true
	q.closeMu.Unlock()
	if first {
		close(q.waiting)
	}
	<-q.done
	return first
}

func (q *Queue) work() {
	defer close(q.done)
	backlog := make([]*Append, 0, Most)
	for {
		if len(backlog) == 0 {
			first, open := <-q.waiting
			if !open {
				return
			}
			backlog = append(backlog, first)
		}
		// Skip the appends whose callers have stopped waiting. Such appends accumulate during an outage, as
		// callers retry.
		backlog = slices.DeleteFunc(q.gather(backlog), func(pending *Append) bool { return pending.abandoned() != nil })
		if len(backlog) == 0 {
			continue
		}
		group := nextGroup(backlog)
		refused, err := q.commit(group)
		q.expected = min(len(backlog)+len(q.waiting), Most)
		for i, pending := range group {
			if err != nil {
				pending.done <- err
			} else {
				pending.done <- refused[i]
			}
		}
		backlog = slices.Delete(backlog, 0, len(group))
	}
}

// nextGroup returns the appends for the next commit from the start of the backlog. If the backlog exceeds one
// commit, nextGroup first reorders it so that tenants take turns. One sort per commit costs far less than a
// semaphore for each append.
func nextGroup(backlog []*Append) []*Append {
	if len(backlog) <= Most {
		return backlog
	}
	turns := map[string]int{}
	for _, pending := range backlog {
		pending.turn = turns[pending.tenant]
		turns[pending.tenant]++
	}
	slices.SortStableFunc(backlog, func(a, b *Append) int { return cmp.Compare(a.turn, b.turn) })
	return backlog[:Most:Most]
}

// gather adds the queued appends to group. Callers that shared a commit tend to append again at almost the
// same time, so gather yields briefly to let them join.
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
			if yields == maxYields || len(group) >= q.expected {
				return group
			}
			yields++
			runtime.Gosched()
		}
	}
}
