package memory

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/psych-systems/psych-go/cluster/membership"
)

// Cluster holds the leases that all stores of one cluster share.
type Cluster struct {
	mu sync.Mutex
	// epoch is the most recently assigned epoch.
	epoch int64
	// leases is in epoch order.
	leases   []lease
	watchers map[*func()]bool
}

type lease struct {
	member membership.Member
	until  time.Time
}

// New returns a cluster without members.
func New() *Cluster { return &Cluster{watchers: map[*func()]bool{}} }

// Store is the [membership.Leases] of one node in a cluster.
type Store struct {
	cluster *Cluster
	ended   context.Context
	end     context.CancelFunc
}

var _ membership.Leases = (*Store)(nil)

// Open returns a store for one node.
func (c *Cluster) Open() *Store {
	ended, end := context.WithCancel(context.Background())
	return &Store{cluster: c, ended: ended, end: end}
}

// begin locks the cluster and removes expired leases. On error, the lock is not held.
func (s *Store) begin(ctx context.Context) error {
	if s.ended.Err() != nil {
		return membership.ErrClosed
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	c := s.cluster
	c.mu.Lock()
	before := len(c.leases)
	now := time.Now()
	c.leases = slices.DeleteFunc(c.leases, func(lease lease) bool { return !now.Before(lease.until) })
	if len(c.leases) < before {
		c.notify()
	}
	return nil
}

// notify calls all watchers. The caller holds mu.
func (c *Cluster) notify() {
	for changed := range c.watchers {
		(*changed)()
	}
}

func (c *Cluster) find(is func(membership.Member) bool) *lease {
	if at := slices.IndexFunc(c.leases, func(lease lease) bool { return is(lease.member) }); at >= 0 {
		return &c.leases[at]
	}
	return nil
}

func (c *Cluster) withID(id string) *lease {
	return c.find(func(member membership.Member) bool { return member.ID == id })
}

func (c *Cluster) members() []membership.Member {
	members := make([]membership.Member, len(c.leases))
	for i, lease := range c.leases {
		members[i] = lease.member
	}
	return members
}

// Join implements [membership.Leases].
func (s *Store) Join(ctx context.Context, m membership.Member, lasts time.Duration) (membership.Member, error) {
	if err := s.begin(ctx); err != nil {
		return membership.Member{}, err
	}
	c := s.cluster
	defer c.mu.Unlock()
	now := time.Now()
	held := c.find(func(member membership.Member) bool { return member.ID == m.ID || member.Node == m.Node })
	switch {
	case held == nil:
	case held.member.ID == m.ID && held.member.Node == m.Node:
		held.until = now.Add(lasts)
		return held.member, nil
	default:
		return membership.Member{}, &membership.Taken{Node: m.Node, By: held.member.ID}
	}
	c.epoch++
	m.Epoch = c.epoch
	m.Draining = false
	m.Joined = now.UTC()
	c.leases = append(c.leases, lease{member: m, until: now.Add(lasts)})
	c.notify()
	return m, nil
}

// Renew implements [membership.Leases].
func (s *Store) Renew(ctx context.Context, id string, lasts time.Duration) ([]membership.Member, error) {
	if err := s.begin(ctx); err != nil {
		return nil, err
	}
	c := s.cluster
	defer c.mu.Unlock()
	held := c.withID(id)
	if held == nil {
		return nil, &membership.Lost{ID: id}
	}
	held.until = time.Now().Add(lasts)
	return c.members(), nil
}

// Members implements [membership.Leases].
func (s *Store) Members(ctx context.Context) ([]membership.Member, error) {
	if err := s.begin(ctx); err != nil {
		return nil, err
	}
	defer s.cluster.mu.Unlock()
	return s.cluster.members(), nil
}

// Drain implements [membership.Leases].
func (s *Store) Drain(ctx context.Context, id string) error {
	if err := s.begin(ctx); err != nil {
		return err
	}
	c := s.cluster
	defer c.mu.Unlock()
	held := c.withID(id)
	if held == nil {
		return &membership.Lost{ID: id}
	}
	if !held.member.Draining {
		held.member.Draining = true
		c.notify()
	}
	return nil
}

// Leave implements [membership.Leases].
func (s *Store) Leave(ctx context.Context, id string) error {
	if err := s.begin(ctx); err != nil {
		return err
	}
	c := s.cluster
	defer c.mu.Unlock()
	before := len(c.leases)
	c.leases = slices.DeleteFunc(c.leases, func(lease lease) bool { return lease.member.ID == id })
	if len(c.leases) < before {
		c.notify()
	}
	return nil
}

// Watch implements [membership.Leases]. An expiry is reported on the next use of the
// store.
func (s *Store) Watch(ctx context.Context, changed func()) error {
	if err := s.begin(ctx); err != nil {
		return err
	}
	c := s.cluster
	c.watchers[&changed] = true
	c.mu.Unlock()
	defer func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.watchers, &changed)
	}()
	changed()
	select {
	case <-ctx.Done():
		return nil
	case <-s.ended.Done():
		return membership.ErrClosed
	}
}

// AcceptsExpiredIDs implements [membership.Rejoinable].
func (*Store) AcceptsExpiredIDs() {}

// Close implements [membership.Leases].
func (s *Store) Close() error {
	s.end()
	return nil
}
