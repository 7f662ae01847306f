package fair

import (
	"cmp"
	"context"
	"slices"
	"sync"
)

// Limits configures a [Semaphore].
type Limits struct {
	// Total limits all tenants together, and PerTenant each one. A PerTenant of 0 means Total.
	Total, PerTenant int64
	// Overdraft lets a few [Hold] values exceed the limits. One hold per tenant may exceed PerTenant, and up
	// to two holds, of different tenants, may exceed Total. Holds that grow in steps then cannot deadlock,
	// because one of them can always finish, and one tenant's stalled holds cannot block another tenant.
	// Without Overdraft, a request that is larger than a limit waits until its context ends.
	Overdraft bool
	// HeldPerFree, if positive, keeps capacity free for other tenants. A tenant that already has some may hold at most
	// this multiple of what it leaves free. For example, with 3 and a Total of 64, tenants get 48, 12, 3 and 1.
	HeldPerFree int64
}

// Semaphore is a weighted semaphore that serves waiting tenants in turn, and each tenant's requests
// in order. It is safe for concurrent use.
type Semaphore struct {
	limits Limits

	mu   sync.Mutex
	used int64
	// lasting is the part of used that lasting holds have.
	lasting int64
	// overdrawn lists the holds that may exceed Total. Their amounts do not count toward Total for other
	// holds.
	overdrawn []*Hold
	// accounts has an entry for each tenant that holds or waits for capacity. queue lists the accounts that
	// are waiting.
	accounts map[string]*account
	queue    []*account
	// turns counts the requests that were granted.
	turns uint64
}

const maxOverdrawn = 2

// account is the state of one tenant.
type account struct {
	used, lasting int64
	// overdrawn is the hold that may exceed PerTenant.
	overdrawn *Hold
	waiters   []*waiter
	// lastTurn is the value of Semaphore.turns at the tenant's latest grant.
	lastTurn uint64
}

type waiter struct {
	hold    *Hold
	amount  int64
	granted chan struct{}
}

// New returns a semaphore with nothing in use.
func New(limits Limits) *Semaphore {
	limits.PerTenant = cmp.Or(limits.PerTenant, limits.Total)
	return &Semaphore{limits: limits, accounts: map[string]*account{}}
}

// Acquire waits until it can acquire amount for the context's [Tenant], or fails with the context's error.
// Calling release more than once has no effect.
func (s *Semaphore) Acquire(ctx context.Context, amount int64) (release func(), err error) {
	hold := s.NewHold(Tenant(ctx))
	if err := hold.Grow(ctx, amount); err != nil {
		return nil, err
	}
	return hold.Release, nil
}

// Usage returns the amount in use and the number of waiting requests.
func (s *Semaphore) Usage() (used int64, waiting int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, a := range s.queue {
		waiting += len(a.waiters)
	}
	return s.used, waiting
}

// Hold is the capacity that one task has acquired from a semaphore. It can grow and shrink, and is safe for
// concurrent use. A task must not wait to grow one hold while it has another hold on the same semaphore.
type Hold struct {
	semaphore *Semaphore
	tenant    string
	lasting   bool
	// urgent means that the hold's requests go before the other requests of its tenant.
	urgent bool
	// foremost means that the hold's tenant goes before the other tenants that have not had a turn either.
	foremost bool
	// amount and released are guarded by the semaphore's mutex.
	amount   int64
	released bool
}

// NewHold returns an empty hold.
func (s *Semaphore) NewHold(tenant string) *Hold { return &Hold{semaphore: s, tenant: tenant} }

// NewLastingHold returns an empty hold for work that may keep it for minutes. Only one such hold at a time may exceed
// Total, so that the rest of the overdraft remains for brief work. A tenant's lasting holds start only while they
// leave as much to other lasting holds as they have: of 800, the first tenant gets 400, the second 200 and the third 100.
func (s *Semaphore) NewLastingHold(tenant string) *Hold {
	return &Hold{semaphore: s, tenant: tenant, lasting: true}
}

// NewUrgentHold returns an empty hold whose requests go to the front of its tenant's queue. The order of tenants is unchanged.
func (s *Semaphore) NewUrgentHold(tenant string) *Hold {
	return &Hold{semaphore: s, tenant: tenant, urgent: true}
}

// NewForemostHold returns an empty hold whose request is the next to be granted, provided that its tenant holds nothing.
func (s *Semaphore) NewForemostHold(tenant string) *Hold {
	return &Hold{semaphore: s, tenant: tenant, foremost: true}
}

// Delay is how a hold affects the waiting requests.
type Delay int

// The delays, in ascending order.
const (
	// DelaysNone means that releasing the hold would help no request.
	DelaysNone Delay = iota
	// DelaysOwn means that only the hold's own tenant waits for it.
	DelaysOwn
	// DelaysOthers means that another tenant waits for Total.
	DelaysOthers
	// BlocksOthers means that the hold exceeds Total while another tenant waits for that overdraft.
	BlocksOthers
)

// Delay reports how the hold affects the waiting requests. For example, it does not delay another tenant that has
// used up its own share.
func (h *Hold) Delay() (delay Delay) {
	s := h.semaphore
	s.mu.Lock()
	defer s.mu.Unlock()
	if h.amount == 0 {
		return DelaysNone
	}
	for _, a := range s.queue {
		switch {
		case a == s.accounts[h.tenant]:
			delay = max(delay, DelaysOwn)
		case !slices.ContainsFunc(a.waiters, s.waitsForTotal):
		case slices.Contains(s.overdrawn, h):
			return BlocksOthers
		default:
			delay = DelaysOthers
		}
	}
	return delay
}

// waitsForTotal reports whether a request waits for other tenants, and not for a hold of its own tenant.
func (s *Semaphore) waitsForTotal(w *waiter) bool {
	a := s.accounts[w.hold.tenant]
	if slices.ContainsFunc(s.overdrawn, func(hold *Hold) bool { return hold.tenant == w.hold.tenant }) ||
		(a.lasting > 0 && s.crowds(a, w.hold, w.amount)) {
		return false
	}
	mayOverdraw := s.limits.Overdraft && (a.overdrawn == nil || a.overdrawn == w.hold)
	return a.used+w.amount <= s.limits.PerTenant || mayOverdraw
}

// TryGrow adds amount to the hold if that needs no waiting.
func (h *Hold) TryGrow(amount int64) bool {
	w := h.enqueue(amount)
	return w == nil || !h.semaphore.withdraw(w)
}

// Grow waits until it can add amount to the hold, or fails with the context's error. It does nothing
// after Release.
func (h *Hold) Grow(ctx context.Context, amount int64) error {
	w := h.enqueue(amount)
	if w == nil {
		return nil
	}
	select {
	case <-w.granted:
	case <-ctx.Done():
		if h.semaphore.withdraw(w) {
			return ctx.Err()
		}
	}
	return nil
}

// Amount returns what the hold has now.
func (h *Hold) Amount() int64 {
	h.semaphore.mu.Lock()
	defer h.semaphore.mu.Unlock()
	return h.amount
}

// Overdrawn reports whether the hold is using the overdraft (see [Limits]). Other holds may then be waiting
// for it to be released.
func (h *Hold) Overdrawn() bool {
	s := h.semaphore
	s.mu.Lock()
	defer s.mu.Unlock()
	a := s.accounts[h.tenant]
	return slices.Contains(s.overdrawn, h) || (a != nil && a.overdrawn == h)
}

// ShrinkTo reduces the hold to amount and releases the excess.
func (h *Hold) ShrinkTo(amount int64) {
	h.semaphore.mu.Lock()
	defer h.semaphore.mu.Unlock()
	h.semaphore.shrink(h, amount)
}

// Release releases the hold's whole amount. The hold cannot grow afterwards.
func (h *Hold) Release() {
	h.semaphore.mu.Lock()
	defer h.semaphore.mu.Unlock()
	h.released = true
	h.semaphore.shrink(h, 0)
}

// enqueue queues a request to grow the hold and returns its waiter. It returns nil if the request needs no
// waiting.
func (h *Hold) enqueue(amount int64) *waiter {
	s := h.semaphore
	s.mu.Lock()
	defer s.mu.Unlock()
	if h.released || amount <= 0 {
		return nil
	}
	a := s.accounts[h.tenant]
	if a == nil {
		a = &account{}
		s.accounts[h.tenant] = a
	}
	if len(s.queue) == 0 && s.take(a, h, amount) {
		return nil
	}
	w := &waiter{hold: h, amount: amount, granted: make(chan struct{})}
	switch {
	case len(a.waiters) > 0:
	case h.foremost:
		s.queue = slices.Insert(s.queue, 0, a)
	default:
		s.queue = append(s.queue, a)
	}
	if h.urgent {
		a.waiters = slices.Insert(a.waiters, 0, w)
	} else {
		a.waiters = append(a.waiters, w)
	}
	s.dispatch()
	return w
}

// withdraw removes a waiter. It returns false if the request was already granted.
func (s *Semaphore) withdraw(w *waiter) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	a := s.accounts[w.hold.tenant]
	if a == nil || !slices.Contains(a.waiters, w) {
		return false
	}
	s.dequeue(a, w)
	s.dispatch()
	return true
}

func (s *Semaphore) dequeue(a *account, w *waiter) {
	a.waiters = slices.DeleteFunc(a.waiters, func(other *waiter) bool { return other == w })
	if len(a.waiters) == 0 {
		s.queue = slices.DeleteFunc(s.queue, func(other *account) bool { return other == a })
	}
	s.forgetIfIdle(w.hold.tenant, a)
}

func (s *Semaphore) forgetIfIdle(tenant string, a *account) {
	if a.used == 0 && len(a.waiters) == 0 {
		delete(s.accounts, tenant)
	}
}

func (s *Semaphore) shrink(h *Hold, amount int64) {
	freed := h.amount - amount
	if freed <= 0 {
		return
	}
	a := s.accounts[h.tenant]
	h.amount = amount
	a.used -= freed
	s.used -= freed
	if h.lasting {
		a.lasting -= freed
		s.lasting -= freed
	}
	if (h.amount == 0 && a.overdrawn == h) || a.used <= s.limits.PerTenant {
		a.overdrawn = nil
	}
	s.overdrawn = slices.DeleteFunc(s.overdrawn, func(hold *Hold) bool { return hold.amount == 0 || (!hold.lasting && s.used <= s.limits.Total) })
	s.forgetIfIdle(h.tenant, a)
	s.dispatch()
}

// dispatch grants the requests that can proceed.
func (s *Semaphore) dispatch() {
	for s.grantNext() {
	}
}

// grantNext grants one request, starting with the tenant that has gone longest without a turn.
func (s *Semaphore) grantNext() bool {
	slices.SortStableFunc(s.queue, func(a, b *account) int { return cmp.Compare(a.lastTurn, b.lastTurn) })
	// Once a request is blocked by the Total limit, later requests must not overtake it, or it could starve.
	full := false
	for _, a := range s.queue {
		// An overdrawn hold goes first, because the other holds are waiting for it to finish.
		first := slices.IndexFunc(a.waiters, func(w *waiter) bool { return slices.Contains(s.overdrawn, w.hold) })
		if first < 0 && full {
			continue
		}
		if first < 0 {
			first = slices.IndexFunc(a.waiters, func(w *waiter) bool { return w.hold == a.overdrawn })
		}
		if first < 0 { // work that has started finishes before more starts
			first = slices.IndexFunc(a.waiters, func(w *waiter) bool { return w.hold.amount > 0 })
		}
		w := a.waiters[max(first, 0)]
		if s.grant(a, w) || (s.crowds(a, w.hold, w.amount) && s.grantBrief(a)) {
			return true
		}
		// With Overdraft, overtaking starves no request, because tenants get the overdraft in turn.
		full = !s.limits.Overdraft && a.used+w.amount <= s.limits.PerTenant && s.leavesEnough(a, w.amount)
	}
	return false
}

func (s *Semaphore) grant(a *account, w *waiter) bool {
	if !w.hold.released && !s.take(a, w.hold, w.amount) {
		return false
	}
	s.dequeue(a, w)
	close(w.granted)
	return true
}

// grantBrief tries a tenant's first request that is not lasting, which need not wait for the limit on lasting holds.
func (s *Semaphore) grantBrief(a *account) bool {
	first := slices.IndexFunc(a.waiters, func(w *waiter) bool { return !w.hold.lasting })
	return first >= 0 && s.grant(a, a.waiters[first])
}

// lastingFree returns the part of Total that no lasting hold has.
func (s *Semaphore) lastingFree() int64 {
	free := s.limits.Total - s.lasting
	for _, hold := range s.overdrawn {
		if hold.lasting {
			free += hold.amount
		}
	}
	return free
}

// crowds reports whether starting a lasting hold would give its tenant's lasting holds more than they leave free.
func (s *Semaphore) crowds(a *account, h *Hold, amount int64) bool {
	return h.lasting && h.amount == 0 && a.lasting+amount > s.lastingFree()-amount
}

// leavesEnough reports whether a tenant may add amount under [Limits.HeldPerFree].
func (s *Semaphore) leavesEnough(a *account, amount int64) bool {
	return s.limits.HeldPerFree == 0 || a.used == 0 || a.used+amount <= s.limits.HeldPerFree*(s.limits.Total-s.used-amount)
}

// take adds amount to a hold if the limits allow it.
func (s *Semaphore) take(a *account, h *Hold, amount int64) bool {
	used := s.used
	mayOverdraw := len(s.overdrawn) < maxOverdrawn
	for _, hold := range s.overdrawn {
		used -= hold.amount
		mayOverdraw = mayOverdraw && hold.tenant != h.tenant && (!hold.lasting || !h.lasting)
	}
	beyondShare := a.used+amount > s.limits.PerTenant
	beyondTotal := used+amount > s.limits.Total
	crowds := s.crowds(a, h, amount)
	if crowds && (mayOverdraw || amount > s.lastingFree()/4*3) {
		beyondTotal = true // a tenant's only lasting hold uses the overdraft, or else leaves a quarter of what is free
	}
	switch {
	case slices.Contains(s.overdrawn, h):
	case crowds && a.lasting > 0, !s.leavesEnough(a, amount),
		(beyondShare || beyondTotal) && !s.limits.Overdraft,
		beyondShare && a.overdrawn != nil && a.overdrawn != h,
		beyondTotal && !mayOverdraw:
		return false
	case beyondTotal:
		s.overdrawn = append(s.overdrawn, h)
	}
	if beyondShare && a.overdrawn == nil {
		a.overdrawn = h
	}
	if h.lasting {
		a.lasting += amount
		s.lasting += amount
	}
	s.turns++
	h.amount += amount
	a.used += amount
	s.used += amount
	a.lastTurn = s.turns
	return true
}
