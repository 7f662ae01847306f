package leaseholder

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/cluster/membership"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/panics"
)

// Options configures [Start].
type Options struct {
	// Self describes the node. ID and Node are required.
	Self membership.Member
	// Leases is the store. The caller closes it.
	Leases membership.Leases
	// Lease is how long the node stays a member without a renewal. The minimum is 1 s, and 0 means 9 s. It
	// must be the same on all nodes.
	Lease time.Duration
	// Changed, if not nil, receives a copy of each new list of live members, including the first. Calls are
	// serial and in order, and Changed is never called after Lost. A slow call delays later lists and Lost,
	// but not renewals.
	Changed func(members []membership.Member)
	// Lost, if not nil, is called once if the node loses its membership, with a [*membership.Fenced], [*membership.Lost] or
	// [*membership.Isolated]. Valid is already false then.
	Lost func(why error)
	// Logger receives joins, new lists, failures and losses; nil disables logging.
	Logger *zap.Logger
}

// Membership is a node's membership under one lease. It is safe for concurrent use.
type Membership struct {
	options Options
	rules   rules
	self    membership.Member
	log     *zap.Logger
	// began is the time from which values of type moment are measured.
	began time.Time
	// fence is the moment when the member stops being valid. It is 0 once the member is invalid.
	fence atomic.Int64

	// alive is canceled when the membership ends.
	alive context.Context
	end   context.CancelFunc
	// working tracks the goroutines that use the store.
	working  sync.WaitGroup
	results  chan result
	hints    chan struct{}
	notifier *notifier
	// published is the latest member list. Only publish uses it.
	published []membership.Member
	// first is closed when the first member list arrives. over is closed when renewals stop.
	first, over chan struct{}

	mu      sync.Mutex
	machine *machine
	why     error
}

// result is the outcome of a renewal.
type result struct {
	sent    moment
	members []membership.Member
	err     error
}

// Start joins the cluster and returns once it has the first member list. ctx limits only that wait. Start
// fails with [*membership.Taken] if a live node has the name; a dead node keeps its name until its lease expires. On
// failure, Start releases the lease if the store is reachable.
func Start(ctx context.Context, o Options) (*Membership, error) {
	o.Lease = cmp.Or(o.Lease, defaultLease)
	switch {
	case o.Leases == nil || o.Self.ID == "" || o.Self.Node == "":
		return nil, failure.New(failure.KindSpecInvalid, "a member of a cluster needs an id, a name and a store for its lease", nil)
	case o.Lease < minLease:
		return nil, failure.New(failure.KindSpecInvalid, "a member's lease must be at least "+minLease.String(), nil)
	}
	o.Logger = cmp.Or(o.Logger, zap.NewNop())
	m := &Membership{
		options: o,
		rules:   rules{id: o.Self.ID, lease: o.Lease},
		began:   time.Now(),
		log:     o.Logger.With(zap.String("node", o.Self.Node), zap.String("member", o.Self.ID)),
		results: make(chan result, 1),
		hints:   make(chan struct{}, 1),
		first:   make(chan struct{}),
		over:    make(chan struct{}),
	}
	if err := m.join(ctx); err != nil {
		return nil, err
	}
	m.notifier = newNotifier(o.Changed, o.Lost, m.log)
	m.alive, m.end = context.WithCancel(context.Background())
	m.working.Go(m.run)
	m.working.Go(m.watch)
	select {
	case <-m.first:
		return m, nil
	case <-m.over:
	case <-ctx.Done():
	}
	m.Stop()
	m.release(ctx)
	m.mu.Lock()
	defer m.mu.Unlock()
	return nil, cmp.Or(m.why, ctx.Err())
}

// join acquires the lease. It times out after half the lease duration, because a lease granted later than that
// would be valid only briefly.
func (m *Membership) join(ctx context.Context) error {
	joining, cancel := context.WithTimeout(ctx, m.rules.lease/2)
	defer cancel()
	sent := m.now()
	self, err := panics.Call(m.log, func() (membership.Member, error) {
		return m.options.Leases.Join(joining, m.options.Self, m.rules.lease)
	})
	if err != nil {
		if _, taken := errors.AsType[*membership.Taken](err); !taken {
			m.release(ctx) // the join may have succeeded without a response
		}
		if ctx.Err() == nil && joining.Err() != nil {
			return failure.New(failure.KindInternal, "the membership store is not responding", err)
		}
		return err
	}
	m.self = self
	m.machine = newMachine(m.rules, sent)
	m.fence.Store(int64(m.machine.fence))
	m.log.Info("joined the cluster", zap.Int64("epoch", self.Epoch))
	return nil
}

// release makes one short attempt to release the lease, even if ctx is done.
func (m *Membership) release(ctx context.Context) {
	releaseCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), m.rules.timeout())
	defer cancel()
	if err := m.leave(releaseCtx); err != nil {
		m.log.Warn("cannot release the lease; it will expire", zap.Error(err))
	}
}

func (m *Membership) now() moment { return time.Since(m.began) }

// Self returns the node as it joined.
func (m *Membership) Self() membership.Member { return m.self }

// Members returns the latest list of live members, in epoch order.
func (m *Membership) Members() []membership.Member {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.machine.members)
}

// Valid reports whether the node is a member right now. Once false, it stays false. It takes no lock.
func (m *Membership) Valid() bool {
	for {
		fence := m.fence.Load()
		if int64(m.now()) < fence {
			return true
		}
		if fence == 0 || m.fence.CompareAndSwap(fence, 0) {
			return false
		}
	}
}

// extend postpones the time at which the member stops being valid. It fails if Valid has already returned
// false.
func (m *Membership) extend(until moment) bool {
	fence := m.fence.Load()
	return fence != 0 && m.fence.CompareAndSwap(fence, int64(until))
}

// Reached records whether a peer is reachable.
func (m *Membership) Reached(id string, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.machine.onReached(id, ok, m.now())
}

// Drain announces that the node is about to leave; it remains a member. If there are other members, Drain
// waits until they have had time to see the announcement at their next renewal, or until ctx is done. Without
// this wait, they would send requests to a node that has left.
func (m *Membership) Drain(ctx context.Context) error {
	if err := m.options.Leases.Drain(ctx, m.rules.id); err != nil {
		return err
	}
	m.hint()
	if members, err := m.options.Leases.Members(ctx); err == nil && len(members) < 2 {
		return nil
	}
	select {
	case <-time.After(m.rules.propagation()):
	case <-m.alive.Done():
	case <-ctx.Done():
	}
	return nil
}

// Leave ends the membership and releases the lease. Valid is false before peers see the node leave, and Lost
// is no longer called. If the store is unreachable, the lease expires. Leave does not wait for a running call
// of Changed or Lost.
func (m *Membership) Leave(ctx context.Context) error {
	m.Stop()
	return m.leave(ctx)
}

func (m *Membership) leave(ctx context.Context) (err error) {
	defer panics.Recover(m.log, &err)
	return m.options.Leases.Leave(ctx, m.rules.id)
}

// Stop is like [Membership.Leave], but does not contact the store. Peers see the node leave when its lease
// expires.
func (m *Membership) Stop() {
	m.notifier.stop()
	m.mu.Lock()
	m.fence.Store(0)
	if !m.machine.over() {
		m.machine.becomeLeft()
	}
	m.mu.Unlock()
	m.end()
	m.working.Wait()
}
