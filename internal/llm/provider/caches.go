package provider

import (
	"context"
	"sync"

	"github.com/psych-systems/psych-go/messages"
)

// Cache holds data from model requests after they have finished.
type Cache interface {
	// Drop removes a Scope's data. An empty principal matches all of the tenant's principals.
	Drop(messages.Scope)
}

// Caches is the set of caches that hold data from one runtime's requests. It lets an erasure reach them through any
// wrapper of a model port. It is safe for concurrent use, and the zero value is empty.
type Caches struct{ set sync.Map }

// Add adds a cache, which must be comparable. It does nothing if c is nil.
func (c *Caches) Add(cache Cache) {
	if c == nil {
		return
	}
	if _, known := c.set.Load(cache); !known {
		c.set.Store(cache, cache)
	}
}

// Drop removes a Scope's data from every cache.
func (c *Caches) Drop(scope messages.Scope) {
	for _, value := range c.set.Range {
		if cache, ok := value.(Cache); ok {
			cache.Drop(scope)
		}
	}
}

type cachesKey struct{}

// WithCaches returns a context whose model requests add the caches that they use to c.
func WithCaches(ctx context.Context, c *Caches) context.Context {
	return context.WithValue(ctx, cachesKey{}, c)
}

// CachesFrom returns the context's Caches, or nil.
func CachesFrom(ctx context.Context) *Caches {
	c, _ := ctx.Value(cachesKey{}).(*Caches)
	return c
}
