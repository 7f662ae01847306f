package memory

import (
	"math"
	"sync"
)

// histories counts the bytes that executing Runs hold.
type histories struct {
	mu sync.Mutex
	// total counts all bytes, and shared only those within each tenant's share. A tenant that exceeds its
	// share must not use up the room of the others.
	total, shared int64
	byTenant      map[string]int64
}

// AddHistory changes the bytes that a tenant's executing Runs hold. It never waits.
func (b *Budget) AddHistory(tenant string, bytes int64) {
	if b == nil || bytes == 0 {
		return
	}
	h := &b.histories
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.byTenant == nil {
		h.byTenant = map[string]int64{}
	}
	before, share := h.byTenant[tenant], b.total/4
	h.total, h.shared = h.total+bytes, h.shared+min(before+bytes, share)-min(before, share)
	if h.byTenant[tenant] += bytes; h.byTenant[tenant] == 0 {
		delete(h.byTenant, tenant)
	}
}

// HasRoom reports whether a tenant may execute a Run, of which own bytes are already counted. The
// last Run in a process always has room.
func (b *Budget) HasRoom(tenant string, own int64) bool {
	if b == nil {
		return true
	}
	h := &b.histories
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.byTenant[tenant]-own <= b.total/4 && h.shared-own <= b.total/2
}

// HistoryLimit returns the bytes that one Run may hold.
func (b *Budget) HistoryLimit() int64 {
	if b == nil {
		return math.MaxInt64
	}
	return max(b.total/4, minHistoryLimit)
}
