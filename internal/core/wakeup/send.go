package wakeup

import (
	"context"
	"slices"
	"sync"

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
	if held, ok := ctx.Value(heldKey{}).(*held); ok && held.add(heldHint{hint, store}) {
		return
	}
	if local := storeext.Find[Waker](store); local != nil {
		hint.MayResume = ctx.Value(resumeKey{}) != nil
		local.Wake(hint)
	} else if channel := storeext.Find[Channel](store); channel != nil {
		var one backlog
		one.add(hint)
		_ = notify(context.WithoutCancel(ctx), channel, "", one.take()) // polling finds the records
	}
}

type resumeKey struct{}

// ExpectResume marks the hints that are sent with the returned context: their writer may resume the Run next, with its
// own callbacks. It does not affect the hints that an outer [Hold] collects.
func ExpectResume(ctx context.Context) context.Context {
	return context.WithValue(ctx, resumeKey{}, true)
}

type heldKey struct{}

type heldHint struct {
	Hint
	store journal.Store
}

// held holds the last hint of each Run.
type held struct {
	mu       sync.Mutex
	hints    []heldHint
	released bool
}

func (h *held) add(hint heldHint) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.released {
		h.hints = append(slices.DeleteFunc(h.hints, func(old heldHint) bool { return old.RunID == hint.RunID }), hint)
	}
	return !h.released
}

// Hold delays the hints that are sent with the returned context until release is called, and keeps only the last one
// of each Run. For example, a request that approves three calls wakes their Run once, after the third approval.
func Hold(ctx context.Context) (_ context.Context, release func()) {
	h := &held{}
	return context.WithValue(ctx, heldKey{}, h), func() {
		h.mu.Lock()
		hints := h.hints
		h.hints, h.released = nil, true
		h.mu.Unlock()
		for _, one := range hints {
			Send(ctx, one.store, one.Hint)
		}
	}
}
