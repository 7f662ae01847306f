package membudget

// UniqueCache is like [Cache], for keys that are unique across all Scopes, such as the IDs of Runs. A value can then be
// found without knowing its Scope. It still counts toward that Scope's share, and [Budget.DropCached] removes it.
type UniqueCache[K comparable, V any] struct{ Budget *Budget }

// uniqueKey keeps the keys of a UniqueCache apart from those of a Cache.
type uniqueKey[K comparable] struct{ key K }

func (c UniqueCache[K, V]) keyOf(key K) typedKey[uniqueKey[K], V] {
	return typedKey[uniqueKey[K], V]{key: uniqueKey[K]{key}}
}

// Get returns the value for a key.
func (c UniqueCache[K, V]) Get(key K) (value V, found bool) {
	return Cache[uniqueKey[K], V](c).Get(Scope{}, uniqueKey[K]{key})
}

// Put is like [Cache.Put].
func (c UniqueCache[K, V]) Put(scope Scope, key K, value V, bytes int64) {
	c.Budget.putCached(&cacheEntry{key: c.keyOf(key), scope: scope, value: value, bytes: bytes + entryOverhead})
}

// Delete removes the value for a key, if there is one.
func (c UniqueCache[K, V]) Delete(key K) {
	if c.Budget == nil {
		return
	}
	h := &c.Budget.histories
	h.mu.Lock()
	defer h.mu.Unlock()
	if e := h.cache.entries[c.keyOf(key)]; e != nil {
		h.cache.remove(e)
	}
}
