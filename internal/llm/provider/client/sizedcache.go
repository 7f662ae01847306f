package client

import (
	"sync"

	"github.com/psych-systems/psych-go/messages"
)

// entryBytes is the approximate overhead of an entry in a sizedCache.
const entryBytes = 256

// sizedCache is a map whose values have a limited total size. When it is full, it evicts arbitrary entries.
type sizedCache[K comparable, V interface{ size() int }] struct {
	mu      sync.RWMutex
	entries map[K]sizedEntry[V]
	size    int
}

type sizedEntry[V any] struct {
	value V
	owner messages.Scope
}

func (c *sizedCache[K, V]) get(k K) (V, bool) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	found, ok := c.entries[k]
	return found.value, ok
}

// store adds an entry, unless it would take more than a sixteenth of limit.
func (c *sizedCache[K, V]) store(owner messages.Scope, k K, value V, limit int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, ok := c.entries[k]; ok || value.size() > limit/16 {
		return
	}
	if c.entries == nil {
		c.entries = map[K]sizedEntry[V]{}
	}
	c.size += value.size()
	for victim, evicted := range c.entries {
		if c.size <= limit {
			break
		}
		c.size -= evicted.value.size()
		delete(c.entries, victim)
	}
	c.entries[k] = sizedEntry[V]{value, owner}
}

// drop removes a Scope's entries. An empty principal matches all of the tenant's principals.
func (c *sizedCache[K, V]) drop(scope messages.Scope) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for k, e := range c.entries {
		if e.owner.Tenant == scope.Tenant && (scope.Principal == "" || e.owner.Principal == scope.Principal) {
			c.size -= e.value.size()
			delete(c.entries, k)
		}
	}
}
