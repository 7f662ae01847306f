package wakeup

import (
	"context"
	"slices"
	"sync"

	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/journal"
)

// Waker is implemented by a store whose hints go to a scheduler in this process.
type Waker interface {
	// Wake does not block.
	Wake(Hint)
}

// Send reports records that were appended to store. A [Waker] passes the hint to its scheduler, which notifies other
// processes if it has to. A process without a scheduler, such as "runtime runs approve", notifies them before Send returns.
func Send(ctx context.Context, store journal.Store, hint Hint) {
	if local := storeext.Find[Waker](store); local != nil {
		local.Wake(hint)
	} else if channel := storeext.Find[Channel](store); channel != nil {
		var single backlog
		single.add(hint)
		_ = notify(context.WithoutCancel(ctx), channel, "", single.take()) // polling finds the records
	}
}

// Diverted is a store whose hints go to a function, which must not block.
type Diverted struct {
	journal.Store
	To func(Hint)
}

// Wake implements [Waker].
func (d *Diverted) Wake(hint Hint) { d.To(hint) }

// Unwrap returns the wrapped store, which may implement optional interfaces.
func (d *Diverted) Unwrap() journal.Store { return d.Store }

// ReadPage forwards to the wrapped store.
func (d *Diverted) ReadPage(ctx context.Context, runID string, after int64, detail journal.Detail) ([]journal.Record, bool, error) {
	return runlog.Page(ctx, d.Store, runID, after, detail)
}

// ExpectResume returns a store that marks its hints: their writer may resume the Run next, with its own callbacks.
func ExpectResume(ctx context.Context, store journal.Store) journal.Store {
	return &Diverted{store, func(hint Hint) {
		hint.MayResume = true
		Send(ctx, store, hint)
	}}
}

// ExpectWatch returns a store that marks its hints: their writer will stream the Run or wait for it in this process. A
// node of a cluster then executes the Run itself if it can, so that no other node has to relay the response.
func ExpectWatch(ctx context.Context, store journal.Store) journal.Store {
	return &Diverted{store, func(hint Hint) {
		hint.Watched = true
		Send(ctx, store, hint)
	}}
}

// Hold returns a store that delays its hints until release is called, and keeps only the last one of each Run. For
// example, a request that approves three calls wakes their Run once, after the third approval.
func Hold(ctx context.Context, store journal.Store) (_ journal.Store, release func()) {
	var (
		mu    sync.Mutex
		hints []Hint
	)
	held := &Diverted{store, func(hint Hint) {
		mu.Lock()
		defer mu.Unlock()
		hints = append(slices.DeleteFunc(hints, func(old Hint) bool { return old.RunID == hint.RunID }), hint)
	}}
	return held, func() {
		mu.Lock()
		defer mu.Unlock()
		for _, hint := range hints {
			Send(ctx, store, hint)
		}
	}
}
