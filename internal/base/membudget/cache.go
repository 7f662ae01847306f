package membudget

import (
	"container/list"
	"time"
)

const (
	// CacheLifetime is how long an unused entry stays cached.
	CacheLifetime = 5 * time.Minute
	// Histories evict cached entries, but only down to 1/reservedShare of the budget, and half of that for one
	// tenant. Without the reserve, the Runs of a full process would each build their own copy of what they share.
	reservedShare = 16
	// entryOverhead is the approximate size of an entry without its value.
	entryOverhead = 256
)

// Scope is the owner of a cached entry. It has the fields of messages.Scope.
type Scope struct{ Tenant, Principal string }

// Cache is a typed view of a budget's cache, which uses the memory that histories leave free. It evicts the least
// recently used entries, first those of a tenant that exceeds its share. Views with different type arguments never see
// each other's entries. A Cache is safe for concurrent use, and one without a budget holds nothing.
type Cache[K comparable, V any] struct{ Budget *Budget }

// Releaser is a cached value that holds more than memory, such as a temporary directory. The cache calls Release on
// another goroutine once it no longer has the value, and [Budget.DropCached] waits for that.
type Releaser interface{ Release() }

// typedKey keeps the keys of different views apart.
type typedKey[K comparable, V any] struct {
	scope Scope
	key   K
}

// Get returns a Scope's value for a key.
func (c Cache[K, V]) Get(scope Scope, key K) (value V, found bool) {
	if c.Budget == nil {
		return value, false
	}
	h := &c.Budget.histories
	h.mu.Lock()
	defer h.mu.Unlock()
	e := h.cache.entries[typedKey[K, V]{scope, key}]
	if e == nil {
		return value, false
	}
	h.cache.touch(e)
	value, found = e.value.(V)
	return value, found
}

// Put replaces a Scope's value for a key. bytes is the memory that the key and value use. A value that does not fit
// the tenant's share is not kept, and evicts nothing else.
func (c Cache[K, V]) Put(scope Scope, key K, value V, bytes int64) {
	c.Budget.putCached(&cacheEntry{key: typedKey[K, V]{scope, key}, scope: scope, value: value, bytes: bytes + entryOverhead})
}

func (b *Budget) putCached(e *cacheEntry) {
	if b == nil {
		if held, ok := e.value.(Releaser); ok {
			held.Release()
		}
		return
	}
	h := &b.histories
	h.mu.Lock()
	defer h.mu.Unlock()
	if old := h.cache.entries[e.key]; old != nil {
		h.cache.remove(old)
	}
	if overall, ofTenant := b.cacheLimits(e.scope.Tenant); e.bytes > min(overall, ofTenant) {
		h.cache.release(e.value)
		return
	}
	h.cache.add(e)
	b.trimCache(e.scope.Tenant)
	if h.cache.expiry == nil {
		h.cache.expiry = time.AfterFunc(CacheLifetime, b.expireCached)
	}
}

// DeleteFunc removes the view's entries of a tenant for which del returns true. An empty tenant matches all, at the
// cost of visiting the whole cache. del must not use the budget.
func (c Cache[K, V]) DeleteFunc(tenant string, del func(Scope, V) bool) {
	c.Budget.deleteCached(tenant, func(e *cacheEntry) bool {
		_, inView := e.key.(typedKey[K, V])
		value, _ := e.value.(V)
		return inView && del(e.scope, value)
	})
}

// DropCached removes a Scope's entries from all views. An empty principal matches all of the tenant's principals, and
// the zero Scope matches all entries.
func (b *Budget) DropCached(scope Scope) {
	b.deleteCached(scope.Tenant, func(e *cacheEntry) bool { return scope.Principal == "" || e.scope.Principal == scope.Principal })
	if b == nil {
		return
	}
	b.histories.mu.Lock()
	released := b.histories.cache.released
	b.histories.mu.Unlock()
	if released != nil {
		<-released
	}
}

func (b *Budget) deleteCached(tenant string, del func(*cacheEntry) bool) {
	if b == nil {
		return
	}
	h := &b.histories
	h.mu.Lock()
	defer h.mu.Unlock()
	entries := &h.cache.all
	if tenant != "" {
		entries = h.cache.tenants[tenant]
		if entries == nil {
			return
		}
	}
	for next := entries.Front(); next != nil; {
		e, _ := next.Value.(*cacheEntry)
		next = next.Next()
		if del(e) {
			h.cache.remove(e)
		}
	}
}

// cacheLimits returns how many bytes may be cached now, in total and for a tenant. The caller holds the lock.
func (b *Budget) cacheLimits(tenant string) (overall, ofTenant int64) {
	h := &b.histories
	return max(b.total/2-h.total, b.total/reservedShare), max(b.total/4-h.byTenant[tenant], b.total/reservedShare/2)
}

// trimCache evicts entries after a tenant's use of memory has grown. The caller holds the lock.
func (b *Budget) trimCache(tenant string) {
	c := &b.histories.cache
	overall, ofTenant := b.cacheLimits(tenant)
	for own := c.tenants[tenant]; own != nil && own.bytes > ofTenant; {
		c.remove(own.oldest())
	}
	for c.all.bytes > overall {
		c.remove(c.all.oldest())
	}
}

func (b *Budget) expireCached() {
	h := &b.histories
	h.mu.Lock()
	defer h.mu.Unlock()
	for h.cache.all.bytes > 0 {
		oldest := h.cache.all.oldest()
		if left := CacheLifetime - time.Since(oldest.used); left > 0 {
			h.cache.expiry.Reset(max(left, time.Second))
			return
		}
		h.cache.remove(oldest)
	}
}

// cached holds the entries of all views.
type cached struct {
	entries map[any]*cacheEntry
	all     recency
	tenants map[string]*recency
	// expiry is nil while there are no entries.
	expiry *time.Timer
	// released is closed when all removed values have been released. It is nil if there were none.
	released chan struct{}
}

type cacheEntry struct {
	key, value      any
	scope           Scope
	bytes           int64
	used            time.Time
	inAll, inTenant *list.Element
}

// recency lists entries, least recently used first.
type recency struct {
	list.List
	bytes int64
}

func (r *recency) oldest() *cacheEntry {
	e, _ := r.Front().Value.(*cacheEntry)
	return e
}

// reserved returns the cached bytes that histories cannot evict, in total and of a tenant.
func (c *cached) reserved(tenant string, budget int64) (overall, ofTenant int64) {
	if own := c.tenants[tenant]; own != nil {
		ofTenant = min(own.bytes, budget/reservedShare/2)
	}
	return min(c.all.bytes, budget/reservedShare), ofTenant
}

func (c *cached) add(e *cacheEntry) {
	if c.entries == nil {
		c.entries = map[any]*cacheEntry{}
		c.tenants = map[string]*recency{}
	}
	own := c.tenants[e.scope.Tenant]
	if own == nil {
		own = &recency{}
		c.tenants[e.scope.Tenant] = own
	}
	c.entries[e.key] = e
	e.used = time.Now()
	e.inAll = c.all.PushBack(e)
	e.inTenant = own.PushBack(e)
	c.all.bytes += e.bytes
	own.bytes += e.bytes
}

func (c *cached) touch(e *cacheEntry) {
	e.used = time.Now()
	c.all.MoveToBack(e.inAll)
	c.tenants[e.scope.Tenant].MoveToBack(e.inTenant)
}

// release calls a [Releaser]'s Release on another goroutine, outside the lock, once the earlier releases have finished.
func (c *cached) release(value any) {
	held, ok := value.(Releaser)
	if !ok {
		return
	}
	previous := c.released
	done := make(chan struct{})
	c.released = done
	go func() {
		defer close(done)
		if previous != nil {
			<-previous
		}
		held.Release()
	}()
}

func (c *cached) remove(e *cacheEntry) {
	c.release(e.value)
	own := c.tenants[e.scope.Tenant]
	delete(c.entries, e.key)
	c.all.Remove(e.inAll)
	own.Remove(e.inTenant)
	c.all.bytes -= e.bytes
	own.bytes -= e.bytes
	if own.Len() == 0 {
		delete(c.tenants, e.scope.Tenant)
	}
	if len(c.entries) == 0 && c.expiry != nil {
		c.expiry.Stop()
		c.expiry = nil
	}
}
