package membudget

import (
	"context"

	"github.com/psych-systems/psych-go/internal/base/fair"
)

// sentFileCopies is how many times its size a file takes while it is loaded, forwarded, encoded and sent.
const sentFileCopies = 6

// FileCharge is the memory of the files that one tool call sends to its server. It lasts until the call ends.
//
// The call's response needs an [Account] in the meantime, which could deadlock if both drew on one budget. So files have
// a budget of their own. Those that arrive from another node have a second one, so that two nodes which send files to
// each other do not block each other. The zero value has no limits.
type FileCharge struct {
	hold  *fair.Hold
	bytes int64
}

// ForSentFiles returns the charge for files of the given total size that a Run of this process sends. It holds nothing yet.
func (b *Budget) ForSentFiles(tenant string, size int) FileCharge {
	if b == nil {
		return FileCharge{}
	}
	return newFileCharge(b.sentFiles, tenant, size)
}

// ForForwardedFiles is like [Budget.ForSentFiles], for a call that has arrived from another node.
func (b *Budget) ForForwardedFiles(tenant string, size int) FileCharge {
	if b == nil {
		return FileCharge{}
	}
	return newFileCharge(b.forwardedFiles, tenant, size)
}

func newFileCharge(pool *fair.Semaphore, tenant string, size int) FileCharge {
	bytes := int64(size) * sentFileCopies
	if bytes <= freeBytes {
		return FileCharge{}
	}
	return FileCharge{pool.NewHold(tenant), bytes}
}

// Acquire waits until the memory is available, or fails with the context's error.
func (c FileCharge) Acquire(ctx context.Context) error {
	if c.hold == nil {
		return nil
	}
	return c.hold.Grow(ctx, c.bytes)
}

// TryAcquire takes the memory if that needs no waiting.
func (c FileCharge) TryAcquire() bool { return c.hold == nil || c.hold.TryGrow(c.bytes) }

// Release ends the charge. It may be called more than once, and during Acquire.
func (c FileCharge) Release() {
	if c.hold != nil {
		c.hold.Release()
	}
}
