package rejoin

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/cluster/membership"
	"github.com/psych-systems/psych-go/internal/cluster/leaseholder"
)

// Options configures a [Member]. All fields are required.
type Options struct {
	Leases membership.Leases
	Lease  time.Duration
	// Changed receives each new member list, one call at a time.
	Changed func([]membership.Member)
	Logger  *zap.Logger
}

// Member is a process's membership across leases. It is safe for concurrent use. Self,
// Members and Drain require a successful Join.
type Member struct {
	options Options
	// current is the latest membership. active is the latest membership under which work was allowed; it lags
	// behind current while a rejoin waits for peers.
	current, active atomic.Pointer[leaseholder.Membership]
	draining        atomic.Bool

	// lifetime is cancelled by Stop, which then waits on maintaining for the maintain goroutine to exit.
	lifetime    context.Context
	stop        context.CancelFunc
	maintaining sync.WaitGroup
	// err is set before lost is closed.
	lost chan struct{}
	err  error

	// notifying serializes Changed across memberships.
	notifying sync.Mutex

	mu sync.Mutex
	// unreachable holds the IDs of the peers that do not respond.
	unreachable map[string]bool
}

// New returns a member that has not joined yet.
func New(options Options) *Member {
	m := &Member{options: options, lost: make(chan struct{}), unreachable: map[string]bool{}}
	m.lifetime, m.stop = context.WithCancel(context.Background())
	return m
}

// Join acquires the first lease and maintains the membership until Stop or Leave. ctx limits
// only the first acquisition.
func (m *Member) Join(ctx context.Context, self membership.Member) error {
	ended, err := m.acquire(ctx, self)
	if err != nil {
		return err
	}
	m.active.Store(m.current.Load())
	m.maintaining.Go(func() { m.maintain(ended) })
	return nil
}

// Self returns the member as it last joined.
func (m *Member) Self() membership.Member { return m.current.Load().Self() }

// Members returns the last known member list.
func (m *Member) Members() []membership.Member { return m.current.Load().Members() }

// Valid reports whether the member may act now. It takes no lock.
func (m *Member) Valid() bool {
	active := m.active.Load()
	return active != nil && active.Valid()
}

// Running reports whether the member has joined and has not been stopped. It can be true while Valid is false.
func (m *Member) Running() bool { return m.current.Load() != nil && m.lifetime.Err() == nil }

// Lost is closed when the member cannot rejoin.
func (m *Member) Lost() <-chan struct{} { return m.lost }

// Err returns why Lost is closed, or nil if it is open.
func (m *Member) Err() error {
	select {
	case <-m.lost:
		return m.err
	default:
		return nil
	}
}

// Reached records whether a peer responds. Callers must keep reporting while Valid is false, because these
// reports are how the member learns that a partition has healed.
func (m *Member) Reached(id string, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if ok {
		delete(m.unreachable, id)
	} else {
		m.unreachable[id] = true
	}
	if current := m.current.Load(); current != nil {
		current.Reached(id, ok)
	}
}

// Drain marks the member as draining. It also succeeds while the member has no valid lease, because such a
// member owns nothing.
func (m *Member) Drain(ctx context.Context) error {
	m.draining.Store(true)
	if current := m.current.Load(); current.Valid() {
		return current.Drain(ctx)
	}
	return nil
}

// Stop ends the membership and lets the lease expire.
func (m *Member) Stop() {
	m.stop()
	m.maintaining.Wait()
	if current := m.current.Load(); current != nil {
		current.Stop()
	}
}

// Leave ends the membership and releases the lease.
func (m *Member) Leave(ctx context.Context) error {
	m.Stop()
	if current := m.current.Load(); current != nil {
		return current.Leave(ctx)
	}
	return nil
}

func (m *Member) onMembers(members []membership.Member) {
	m.notifying.Lock()
	defer m.notifying.Unlock()
	m.mu.Lock()
	maps.DeleteFunc(m.unreachable, func(id string, _ bool) bool { return !contains(members, id) })
	m.mu.Unlock()
	m.options.Changed(members)
}

func contains(members []membership.Member, id string) bool {
	return slices.ContainsFunc(members, func(member membership.Member) bool { return member.ID == id })
}
