package membudget

import (
	"math"
	"sync"
)

// histories counts the bytes that executing Runs hold, and keeps the cache in the memory that they leave free.
type histories struct {
	mu sync.Mutex
	// total counts all bytes. shared counts each tenant's bytes only up to the tenant's share, so that a
	// tenant that exceeds its share does not use up the capacity of the others.
	total, shared int64
	byTenant      map[string]int64
	cache         cached
}

// AddHistory changes the bytes that a tenant's executing Runs hold. It evicts cached entries if necessary,
// and never waits.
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
	before := h.byTenant[tenant]
	share := b.total / 4
	h.total += bytes
	h.shared += min(before+bytes, share) - min(before, share)
	h.byTenant[tenant] += bytes
	if h.byTenant[tenant] == 0 {
		delete(h.byTenant, tenant)
	}
	b.trimCache(tenant)
}

// HasRoom reports whether a tenant has enough history memory to execute a Run. The second argument is the
// number of bytes already counted for that Run, which are ignored. The result is always true for the only Run
// in a process.
func (b *Budget) HasRoom(tenant string, own int64) bool {
	if b == nil {
		return true
	}
	h := &b.histories
	h.mu.Lock()
	defer h.mu.Unlock()
	overall, ofTenant := h.cache.reserved(tenant, b.total)
	return h.byTenant[tenant]+ofTenant-own <= b.total/4 && h.shared+overall-own <= b.total/2
}

// HistoryLimit returns the bytes that one Run may hold.
func (b *Budget) HistoryLimit() int64 {
	if b == nil {
		return math.MaxInt64
	}
	return max(b.total/4, minHistoryLimit)
}
