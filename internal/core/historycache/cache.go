// Package historycache keeps the history of each active long conversation in memory, both decoded and in its stored
// form. A follow-up then reads and encodes only the messages that are new.
//
// The cache never replaces a check of the store. A reader uses an entry only if a record that it has just read names
// the entry's digest, and a writer still supplies every document of the history.
package historycache

import (
	"container/list"
	"context"
	"sync"
	"time"

	"github.com/psych-systems/psych-go/internal/base/memory"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
)

const (
	// MinMessages is the length below which a history is cheap enough to read again.
	MinMessages = 32
	// lifetime limits how long an entry outlasts a deletion by another process.
	lifetime = 5 * time.Minute
	// The cache may use 1/totalShare of the memory budget, and one tenant 1/tenantShare.
	totalShare, tenantShare = 16, 32
)

// Key identifies a conversation.
type Key struct {
	Scope        messages.Scope
	Conversation string
}

// Document has the fields of journal.Document. Package journal imports this one.
type Document struct {
	Digest     string
	Body       []byte
	References []string
}

// History is the history with which a Run started. Its slices are shared and must not be modified.
type History struct {
	RunID     string
	StartedAt time.Time
	// Messages is the abridged history. Documents has the stored form of each message.
	Messages  []model.Message
	Documents []Document
	// Bytes is the memory that the history uses.
	Bytes int64
}

// Last returns the digest that identifies the history, or "" if it is empty.
func (h History) Last() string {
	if len(h.Documents) == 0 {
		return ""
	}
	return h.Documents[len(h.Documents)-1].Digest
}

// Cache holds the latest history of each conversation. It is safe for concurrent use. A nil Cache holds nothing.
type Cache struct {
	budget *memory.Budget
	limit  int64

	mu      sync.Mutex
	entries map[Key]*entry
	// order lists the entries, oldest first.
	order    list.List
	total    int64
	byTenant map[string]int64
}

type entry struct {
	History
	key     Key
	element *list.Element
	expiry  *time.Timer
}

// New returns a cache whose entries count as histories in budget.
func New(budget *memory.Budget) *Cache {
	return &Cache{budget: budget, limit: budget.Usage().Limit, entries: map[Key]*entry{}, byTenant: map[string]int64{}}
}

// Get returns a conversation's history, or the zero History.
func (c *Cache) Get(key Key) History {
	if c == nil {
		return History{}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.entries[key]; e != nil {
		return e.History
	}
	return History{}
}

// Put replaces a conversation's history. To stay within its limits, it drops the oldest entries.
func (c *Cache) Put(key Key, history History) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.remove(c.entries[key])
	if history.Bytes > c.limit/tenantShare {
		return
	}
	tenant := key.Scope.Tenant
	c.removeIf(func(e *entry) bool {
		return e.key.Scope.Tenant == tenant
	}, func() bool { return c.byTenant[tenant]+history.Bytes > c.limit/tenantShare })
	for c.total+history.Bytes > c.limit/totalShare {
		c.remove(c.order.Front().Value.(*entry))
	}
	e := &entry{History: history, key: key}
	e.element, c.entries[key] = c.order.PushBack(e), e
	e.expiry = time.AfterFunc(lifetime, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.remove(e)
	})
	c.count(tenant, history.Bytes)
}

// Drop removes the entries that match.
func (c *Cache) Drop(matches func(Key, History) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.removeIf(func(e *entry) bool { return matches(e.key, e.History) }, func() bool { return true })
}

// Clear removes all entries.
func (c *Cache) Clear() { c.Drop(func(Key, History) bool { return true }) }

// removeIf removes the entries that match, oldest first, for as long as more returns true.
func (c *Cache) removeIf(matches func(*entry) bool, more func() bool) {
	for element := c.order.Front(); element != nil && more(); {
		e := element.Value.(*entry)
		if element = element.Next(); matches(e) {
			c.remove(e)
		}
	}
}

func (c *Cache) remove(e *entry) {
	if e == nil || c.entries[e.key] != e {
		return
	}
	e.expiry.Stop()
	c.order.Remove(e.element)
	delete(c.entries, e.key)
	c.count(e.key.Scope.Tenant, -e.Bytes)
	e.History = History{} // the runtime may keep a stopped timer, and so e, for a while
}

func (c *Cache) count(tenant string, bytes int64) {
	c.total += bytes
	if c.byTenant[tenant] += bytes; c.byTenant[tenant] == 0 {
		delete(c.byTenant, tenant)
	}
	c.budget.AddHistory(tenant, bytes)
}

type contextKey struct{}

// With returns a context whose reads and appends use c.
func With(ctx context.Context, c *Cache) context.Context {
	return context.WithValue(ctx, contextKey{}, c)
}

// From returns the context's cache, or nil.
func From(ctx context.Context) *Cache {
	c, _ := ctx.Value(contextKey{}).(*Cache)
	return c
}
