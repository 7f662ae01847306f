package scale

import (
	"time"

	"github.com/psych-systems/psych-go/actors/catalog"
	"github.com/psych-systems/psych-go/actors/tokenrefresh"
	"github.com/psych-systems/psych-go/messages"
)

// token is a grant's entry in the token store.
type token struct{ version, obtained uint32 } // obtained is in simulated milliseconds

// key simulates one pool key on its node: its grant, its catalog and the Runs that use it. It implements the
// World interface of both state machines.
type key struct {
	*node
	id int32
	// lost is when the key's previous node was lost, or 0.
	lost time.Duration
	// wanted is when a Run started to wait for the key after that loss, or 0.
	wanted time.Duration
	token
	// used is the version of the token that was sent last.
	used uint32
	// exchanging is set while a token request is in flight.
	exchanging bool
	grant      *tokenrefresh.Virtual
	catalog    *catalog.Virtual
	dialing    bool
	open       bool
}

var (
	_ tokenrefresh.World = (*key)(nil)
	_ catalog.World      = (*key)(nil)
)

// use simulates a turn of a Run that needs the key's tools, and schedules the next.
func (k *key) use() {
	k.After(time.Duration(k.random.ExpFloat64()*float64(k.plan.useInterval)), k.use)
	if k.open {
		k.requestTools()
		return
	}
	if k.dialing {
		return
	}
	k.dialing = true
	k.grant = tokenrefresh.NewVirtual(k)
	k.authorized(func() {
		k.record(connects, k)
		k.After(k.plan.latency, func() {
			k.dialing, k.open = false, true
			k.catalog = catalog.NewVirtual(k, k.plan.ttl)
			k.catalog.SessionOpened(1)
			k.requestTools()
		})
	})
}

func (k *key) requestTools() {
	k.catalog.Ask(func(list *messages.Snapshot, why error) {
		if fetched := time.UnixMilli(list.GetFetchedUnixMs()); why != nil || k.Now().Sub(fetched) > k.plan.ttl+time.Millisecond {
			k.violation("a list fetched at %s was returned at %s (%v)", fetched, k.Now(), why)
		}
		if k.wanted > 0 {
			k.load.outage.add(int((k.now - k.wanted).Milliseconds()))
			k.wanted = 0
		}
	})
}

// authorized calls the given function once the key has a valid token.
func (k *key) authorized(then func()) {
	if k.version != 0 && k.now < k.expires() {
		k.used = k.version
		then()
		return
	}
	k.grant.Need(uint64(k.version), func(_ uint64, why error) {
		if why != nil {
			k.violation("no token: %v", why)
			return
		}
		k.authorized(then)
	})
}

func (k *key) expires() time.Duration {
	return time.Duration(k.obtained)*time.Millisecond + k.plan.tokenTTL
}

// Used implements [tokenrefresh.World].
func (k *key) Used(version uint64) bool { return uint64(k.used) == version }

// Restore implements [tokenrefresh.World]: it reads the token store.
func (k *key) Restore(done func(tokenrefresh.Token, error)) {
	k.After(k.plan.latency/10, func() { done(k.stored(), nil) })
}

// Renew implements [tokenrefresh.World].
func (k *key) Renew(have uint64, done func(tokenrefresh.Token, error)) {
	if have != uint64(k.version) {
		k.violation("refresh of version %d, but the current one is %d", have, k.version)
	}
	k.exchange(done)
}

// Obtain implements [tokenrefresh.World].
func (k *key) Obtain(done func(tokenrefresh.Token, error)) { k.exchange(done) }

func (k *key) exchange(done func(tokenrefresh.Token, error)) {
	if k.exchanging {
		k.violation("two token requests are in flight")
	}
	k.exchanging = true
	if k.version == 0 {
		k.record(firstTokens, k)
	} else {
		k.record(refreshes, k)
	}
	k.After(k.plan.latency, func() {
		k.exchanging = false
		k.token = token{k.version + 1, uint32(k.now.Milliseconds())}
		done(k.stored(), nil)
	})
}

// stored converts the stored token for the state machine.
func (k *key) stored() tokenrefresh.Token {
	if k.version == 0 {
		return tokenrefresh.Token{}
	}
	expires := epoch.Add(k.expires())
	return tokenrefresh.Token{Version: uint64(k.version), Obtained: expires.Add(-k.plan.tokenTTL), Expires: expires, Renewable: true}
}

// ListTools implements [catalog.World].
func (k *key) ListTools(etag string, listed func(*messages.Listing, error)) {
	k.authorized(func() {
		k.record(listings, k)
		now := "a"
		if k.isShared() && k.now >= k.plan.changeAt {
			now = "b"
		}
		if etag == now {
			k.load.unchanged++
		}
		k.After(k.plan.latency, func() { listed(&messages.Listing{Etag: now}, nil) })
	})
}

// Watch implements [catalog.World].
func (k *key) Watch(opened func()) { k.After(k.plan.latency, opened) }

// Spread implements [catalog.World].
func (k *key) Spread() time.Duration { return k.crowd.Spread() }

// change simulates a tool list change notification from the shared server.
func (k *key) change() {
	if k.open {
		k.catalog.Changed()
	}
}

// isShared reports whether the key uses the shared server.
func (k *key) isShared() bool { return int(k.id) < k.plan.shared }
