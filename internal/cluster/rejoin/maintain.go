package rejoin

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/cluster/membership"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/base/panics"
	"github.com/psych-systems/psych-go/internal/cluster/leaseholder"
)

const (
	// retryInterval is the mean time between attempts to get a lease.
	retryInterval = 400 * time.Millisecond
	// maxPeerWait limits awaitPeers, which checks every peerInterval.
	maxPeerWait  = 3 * time.Second
	peerInterval = 50 * time.Millisecond
	// logInterval is how often a failing rejoin is logged.
	logInterval = 10 * time.Second
)

var errMinority = errors.New("this node cannot reach a majority of the members")

// maintain rejoins each time a membership ends.
func (m *Member) maintain(ended <-chan struct{}) {
	for ended != nil {
		select {
		case <-m.lifetime.Done():
			return
		case <-ended:
			m.current.Load().Stop()
			ended = m.rejoin()
		}
	}
}

// rejoin retries until the member is valid again, and returns a channel that is closed when
// the new membership ends. It returns nil if the member is stopped, draining or lost.
func (m *Member) rejoin() <-chan struct{} {
	fenced := time.Now()
	previous := m.Members()
	_, rejoinable := m.options.Leases.(membership.Rejoinable)
	// blocked is when the store or the peers last prevented a Join.
	logged := time.Time{}
	blocked := fenced
	for sleep(m.lifetime, retryInterval) && !m.draining.Load() {
		var ended <-chan struct{}
		err := m.checkReachable()
		if err == nil {
			ended, err = m.acquire(m.lifetime, m.Self())
		} else {
			blocked = time.Now()
		}
		switch {
		case err == nil && m.draining.Load():
			// A concurrent Drain may have applied only to the previous membership, so release the new one.
			m.release()
		case err == nil:
			m.awaitPeers(previous)
			m.active.Store(m.current.Load())
			m.options.Logger.Warn("rejoined the cluster", zap.Int64("epoch", m.Self().Epoch), zap.Duration("fenced_for", time.Since(fenced)))
			return ended
		case m.lifetime.Err() != nil:
		case isConflict(err), errors.Is(err, membership.ErrClosed), !rejoinable && time.Since(blocked) > m.options.Lease*3/2:
			m.options.Logger.Error("cannot rejoin the cluster; giving up", zap.Error(err))
			m.err = err
			close(m.lost)
			return nil
		case time.Since(logged) >= logInterval:
			logged = time.Now()
			m.options.Logger.Warn("cannot rejoin the cluster yet; retrying", zap.Error(err))
		}
	}
	return nil
}

// checkReachable fails while the store is down or the member is partitioned. Joining during a
// partition would assign it connections that its peers cannot reach.
func (m *Member) checkReachable() error {
	members, err := m.storedMembers()
	if err == nil && !m.reachesMajority(members) {
		return errMinority
	}
	return err
}

func (m *Member) storedMembers() (_ []membership.Member, err error) {
	defer panics.Recover(m.options.Logger, &err)
	ctx, cancel := m.storeContext()
	defer cancel()
	return m.options.Leases.Members(ctx)
}

func (m *Member) release() {
	ctx, cancel := m.storeContext()
	defer cancel()
	_ = m.current.Load().Leave(ctx) // on failure the lease expires
}

// storeContext limits one request to the lease store.
func (m *Member) storeContext() (context.Context, context.CancelFunc) {
	return context.WithTimeout(m.lifetime, m.options.Lease/3)
}

// reachesMajority applies package membership's isolation rule to the member list that a join would produce.
// More than half of the members must be reachable, or exactly half including the oldest member.
func (m *Member) reachesMajority(members []membership.Member) bool {
	if self := m.Self(); !contains(members, self.ID) {
		members = append(slices.Clip(members), self)
	}
	reached := m.reachable(members)
	twice := 2 * len(reached)
	return twice > len(members) || (twice == len(members) && reached[0].ID == members[0].ID)
}

func (m *Member) reachable(members []membership.Member) []membership.Member {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(members), func(member membership.Member) bool { return m.unreachable[member.ID] })
}

// awaitPeers waits briefly for the previous members to rejoin too. Otherwise the first node to rejoin after a
// store outage would take over every connection, grant and Run.
func (m *Member) awaitPeers(previous []membership.Member) {
	ctx, cancel := context.WithTimeout(m.lifetime, min(m.options.Lease/3, maxPeerWait))
	defer cancel()
	for sleep(ctx, peerInterval) {
		members := m.Members()
		isMissing := func(member membership.Member) bool { return !member.Draining && !contains(members, member.ID) }
		if !slices.ContainsFunc(previous, isMissing) {
			return
		}
	}
}

// acquire starts a membership and makes it current. If another member is in conflict with it, it retries
// for a lease and a half, long enough for the lease of a killed process to expire.
func (m *Member) acquire(ctx context.Context, self membership.Member) (<-chan struct{}, error) {
	ended := make(chan struct{})
	options := leaseholder.Options{
		Self:    self,
		Leases:  m.options.Leases,
		Lease:   m.options.Lease,
		Logger:  m.options.Logger,
		Changed: m.onMembers,
		Lost:    func(error) { close(ended) },
	}
	deadline := time.Now().Add(m.options.Lease * 3 / 2)
	joined, err := m.start(ctx, options)
	if isTaken(err) {
		m.options.Logger.Warn("the name of this node is taken; waiting for that lease to expire", zap.Error(err))
	} else if errors.Is(err, errOtherKey) {
		m.options.Logger.Warn("a member has a different identity key; waiting for its lease to expire", zap.Error(err))
	}
	for isConflict(err) && time.Now().Before(deadline) && sleep(ctx, retryInterval) {
		conflict := err
		joined, err = m.start(ctx, options)
		// If the caller's time ran out during this attempt, the conflict is still the reason why the node has not joined.
		if err != nil && ctx.Err() != nil {
			return nil, conflict
		}
	}
	if err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for id := range m.unreachable {
		joined.Reached(id, false)
	}
	m.current.Store(joined)
	return ended, nil
}

// isConflict reports whether another member prevents a join, by its name or its identity key.
func isConflict(err error) bool { return isTaken(err) || errors.Is(err, errOtherKey) }

func isTaken(err error) bool {
	_, taken := errors.AsType[*membership.Taken](err)
	return taken
}

// sleep waits for a random time around mean. It returns false if ctx ends first.
func sleep(ctx context.Context, mean time.Duration) bool {
	return backoff.Sleep(ctx, mean/2+rand.N(mean)) == nil
}
