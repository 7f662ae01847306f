package fair

import (
	"context"
	"sync"
	"time"
)

// Concurrency limits for the connections of a process.
const (
	// Dials limits the sessions that are being opened.
	Dials = 512
	// DialsPerServer is like Dials, for one server.
	DialsPerServer = 128
	// Listings limits concurrent tool list fetches. A list may be large and is read into memory.
	Listings = 256
	// ListingsPerServer is like Listings, for one server.
	ListingsPerServer = 128
)

// LimiterPatience is the longest time that work can hold a slot. Work that takes longer is assumed to be waiting for
// an unresponsive peer: it continues, but its slot is released for other work.
const LimiterPatience = 3 * time.Second

// Limiter limits concurrent work. It is safe for concurrent use.
type Limiter struct {
	perServer int

	mu      sync.Mutex
	process slots
	// servers has an entry for each server with running or waiting work.
	servers map[string]*server
}

type server struct {
	slots

	// tickets counts waiting and running work.
	tickets int
}

// NewLimiter returns a Limiter with atOnce slots in total and perServer slots for each server. Both must be at least
// 1.
func NewLimiter(atOnce, perServer int) *Limiter {
	return &Limiter{perServer: perServer, process: slots{free: atOnce}, servers: map[string]*server{}}
}

// Enter waits for a slot for a tenant's work at a server. It returns a function that releases the slot, which
// may be called more than once, or ctx's error if ctx is done first.
func (l *Limiter) Enter(ctx context.Context, tenant, server string) (leave func(), err error) {
	v := &ticket{tenant: tenant, server: server, admitted: make(chan struct{})}
	l.enqueue(v)
	select {
	case <-v.admitted:
	case <-ctx.Done():
		l.release(v)
		return nil, ctx.Err()
	}
	overdue := time.AfterFunc(LimiterPatience, func() { l.release(v) })
	return func() {
		overdue.Stop()
		l.release(v)
	}, nil
}

// enqueue requests the ticket's two slots. It acquires the per-server slot first, so that work that waits for
// a busy server does not hold a process-wide slot that work for other servers needs.
func (l *Limiter) enqueue(v *ticket) {
	l.mu.Lock()
	defer l.mu.Unlock()
	srv, known := l.servers[v.server]
	if !known {
		srv = &server{slots: slots{free: l.perServer}}
		l.servers[v.server] = srv
	}
	srv.tickets++
	if srv.acquire(v) {
		l.acquireProcessSlot(v)
	}
}

// acquireProcessSlot requests a process-wide slot for a ticket that already has its per-server slot. It does
// nothing if v is nil.
func (l *Limiter) acquireProcessSlot(v *ticket) {
	if v == nil {
		return
	}
	v.stage = waitingForProcess
	if l.process.acquire(v) {
		l.admit(v)
	}
}

// admit starts the work of a ticket that has both slots. v may be nil.
func (l *Limiter) admit(v *ticket) {
	if v != nil {
		v.stage = admitted
		close(v.admitted)
	}
}

// release passes a ticket's slots to the next waiters. It is idempotent.
func (l *Limiter) release(v *ticket) {
	l.mu.Lock()
	defer l.mu.Unlock()
	previous := v.stage
	if previous == released {
		return
	}
	v.stage = released
	if previous == admitted {
		l.admit(l.process.release())
	}
	srv := l.servers[v.server]
	if previous != waitingForServer {
		l.acquireProcessSlot(srv.release())
	}
	srv.tickets--
	if srv.tickets == 0 {
		delete(l.servers, v.server)
	}
}

// slots is a semaphore that serves waiting tenants in turn.
type slots struct {
	free    int
	waiting Queue[*ticket]
}

// ticket is one call of Enter.
type ticket struct {
	tenant, server string
	stage          stage
	// admitted is closed when the work may start.
	admitted chan struct{}
}

type stage int

const (
	waitingForServer  stage = iota
	waitingForProcess       // has a server slot
	admitted                // has both slots
	released
)

// acquire takes a slot, or queues v and returns false.
func (l *slots) acquire(v *ticket) bool {
	if l.free > 0 {
		l.free--
		return true
	}
	l.waiting.Push(v.tenant, v)
	return false
}

// release frees a slot and returns the ticket that receives it, or nil.
func (l *slots) release() *ticket {
	for l.waiting.NumKeys() > 0 {
		next := l.waiting.Next()
		l.waiting.Remove(next.stage != released)
		if next.stage != released {
			return next
		}
	}
	l.free++
	return nil
}
