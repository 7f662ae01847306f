package oauthgrant

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/tokenstore"
)

// maxReadLag is how long a read may keep using a grant that another process has replaced or deleted. A change in this
// process takes effect immediately.
const maxReadLag = 2 * time.Second

// maxCachedConsents limits the cache, which is cleared when it is full.
const maxCachedConsents = 10_000

// Consents tracks the ID of the user's latest consent for each grant. The ID is part of the connection's pool
// key, so an MCP session is never reused after the user logs in again. Consents is safe for concurrent use.
type Consents struct {
	store tokenstore.Store

	mu    sync.Mutex
	cache map[tokenstore.Key]cachedConsent
}

type cachedConsent struct {
	id   string
	from time.Time
}

// NewConsents returns a Consents backed by store.
func NewConsents(store tokenstore.Store) *Consents {
	return &Consents{store: overwritingStore{store}, cache: map[tokenstore.Key]cachedConsent{}}
}

// Latest returns the ID of a grant's latest consent, or "" if there is none. The result may be two seconds old, unless
// the user is not logged in: a login in another process then takes effect immediately.
func (c *Consents) Latest(ctx context.Context, scope messages.Scope, url string, transport messages.Transport, config *messages.Grant) (string, error) {
	key := consentKey(scope, url, transport, config)
	c.mu.Lock()
	found, known := c.cache[key]
	c.mu.Unlock()
	if known && time.Since(found.from) < maxReadLag {
		return found.id, nil
	}
	stored, err := c.store.Load(ctx, key)
	if err != nil {
		return "", err
	}
	id := string(stored.Value)
	if id != "" && !strings.HasPrefix(id, endedPrefix) {
		c.remember(key, id)
	}
	return id, nil
}

// Invalidate makes the next call of [Consents.Latest] for a grant read the store.
func (c *Consents) Invalidate(scope messages.Scope, url string, transport messages.Transport, config *messages.Grant) {
	c.forget(consentKey(scope, url, transport, config))
}

func (c *Consents) remember(key tokenstore.Key, id string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.cache) >= maxCachedConsents {
		clear(c.cache)
	}
	c.cache[key] = cachedConsent{id, time.Now()}
}

func (c *Consents) forget(key tokenstore.Key) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.cache, key)
}

// renew stores id as the latest consent, replacing any previous one.
func (c *Consents) renew(ctx context.Context, store tokenstore.Store, key tokenstore.Key, id string) error {
	for {
		stored, err := store.Load(ctx, key)
		if err != nil {
			return err
		}
		_, err = store.Swap(ctx, key, stored.Version, []byte(id))
		if conflict, lost := errors.AsType[*tokenstore.Conflict](err); lost && conflict != nil {
			continue
		}
		if err != nil && !hasConsent(ctx, store, key, id) {
			return err
		}
		c.remember(key, id)
		return nil
	}
}

// hasConsent reports whether id is stored under key. It may be so after a failed write, if only the response was lost.
func hasConsent(ctx context.Context, store tokenstore.Store, key tokenstore.Key, id string) bool {
	stored, err := store.Load(ctx, key)
	return err == nil && string(stored.Value) == id
}

func consentKey(scope messages.Scope, url string, transport messages.Transport, config *messages.Grant) tokenstore.Key {
	return tokenstore.Key{
		Owner: tokenstore.Owner{Tenant: scope.Tenant, Principal: scope.Principal, URL: url},
		Name:  consentPrefix + digest(string(transport), config.ConfigurationDigest()),
	}
}
