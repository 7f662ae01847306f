package client

import "sync"

// entryBytes is the approximate overhead of an entry in a sizedCache.
const entryBytes = 256

// sizedCache is a map whose values have a limited total size. When it is full, it evicts arbitrary entries.
type sizedCache[K comparable, V interface{ size() int }] struct {
	mu      sync.RWMutex
	entries map[K]V
	size    int
}

func (c *sizedCache[K, V]) get(k K) (V, bool) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	value, ok := c.entries[k]
	return value, ok
}

// store adds an entry, unless it would take more than a sixteenth of limit.
func (c *sizedCache[K, V]) store(k K, value V, limit int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, ok := c.entries[k]; ok || value.size() > limit/16 {
		return
	}
	if c.entries == nil {
		c.entries = map[K]V{}
	}
	c.size += value.size()
	for victim, evicted := range c.entries {
		if c.size <= limit {
			break
		}
		c.size -= evicted.size()
		delete(c.entries, victim)
	}
	c.entries[k] = value
}
