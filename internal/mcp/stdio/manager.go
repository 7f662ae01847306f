package stdio

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/document"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/fair"
	"github.com/psych-systems/psych-go/internal/base/modeltext"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/launcher"
	"github.com/psych-systems/psych-go/messages"
)

// Manager holds a runtime's launchers and tracks their processes. It is safe for concurrent use.
type Manager struct {
	launchers map[string]launcher.Config
	logger    *zap.Logger

	mu sync.Mutex
	// active holds each tenant's processes, except those that are retired or stopping.
	active map[string][]*Process
	slots  slots
}

// NewManager validates and copies launchers. It fails with [failure.SpecInvalid]. If there are any,
// it also removes the temporary home directories that killed runtimes have left. total limits the processes of all
// tenants together; 0 selects the default.
func NewManager(launchers map[string]launcher.Config, total int, logger *zap.Logger) (*Manager, error) {
	launchers = Normalize(launchers, ".")
	var found document.Problems
	Validate(launchers, &found)
	if len(found) > 0 {
		return nil, failure.New(failure.KindSpecInvalid, strings.TrimPrefix(found[0].Path, "$.")+": "+found[0].Sentence, nil)
	}
	if len(launchers) > 0 {
		if err := removeAbandonedHomes(); err != nil {
			logger.Warn("cannot remove the temporary home directory of a killed stdio server", zap.Error(err))
		}
	}
	return &Manager{launchers: launchers, logger: logger, active: map[string][]*Process{}, slots: newSlots(total)}, nil
}

// Launcher returns the launcher at an address. The caller must not modify it.
func (m *Manager) Launcher(address string) (launcher.Config, error) {
	name, _ := messages.LauncherOf(address)
	config, known := m.launchers[name]
	if !known {
		return config, modeltext.Failure(failure.KindSpecInvalid, fmt.Sprintf("unknown launcher %q", name), "; define it in the configuration's launchers", nil)
	}
	return config, nil
}

// Start starts a process for a pool key, unless the tenant's process count has reached limit or the node has no slot
// for it. The caller must stop the process. Start fails with [messages.ErrStaleKey] if the identity of env differs from
// the key's credential identity.
func (m *Manager) Start(key messages.PoolKey, env Environment, limit int) (*Process, error) {
	config, err := m.Launcher(key.URL())
	if err != nil {
		return nil, err
	}
	if env.Identity() != key.CredentialIdentity() {
		return nil, messages.ErrStaleKey
	}
	p := &Process{
		manager:   m,
		key:       key,
		stderr:    newTail(env.secrets),
		retired:   make(chan struct{}),
		exited:    make(chan struct{}),
		responded: make(chan struct{}),
	}
	what := "cannot start " + key.URL()
	if err := m.reserve(p, limit); err != nil {
		return nil, failure.New(failure.KindBusy, what+": "+err.Error(), err)
	}
	if err := p.start(config, env); err != nil {
		m.release(p)
		m.freeSlot(p)
		// The cause names the machine's paths and the launcher's settings, so only the operator reads it.
		return nil, modeltext.Failure(failure.KindMcpServerUnreachable, what, ": "+err.Error(), err)
	}
	return p, nil
}

// reserve counts p against its tenant's process limit and the node's. It first retires the processes of the same Scope and
// launcher that were started with older secret values.
func (m *Manager) reserve(p *Process, limit int) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	tenant := p.key.Scope().Tenant
	var current []*Process
	for _, other := range m.active[tenant] {
		if other.key != p.key && other.key.Scope() == p.key.Scope() && other.key.URL() == p.key.URL() {
			close(other.retired)
		} else {
			current = append(current, other)
		}
	}
	m.active[tenant] = current
	if len(current) >= limit {
		err := fmt.Errorf("tenant %q has reached max_processes (%d); raise it or lower timeouts.idle", tenant, limit)
		return modeltext.With(err, "too many stdio processes are running; retry later")
	}
	if !m.slots.take(tenant, limit, time.Now()) {
		if len(current) == 0 {
			delete(m.active, tenant)
		}
		return toolcall.ErrNodeFull
	}
	m.active[tenant] = append(m.active[tenant], p)
	return nil
}

// freeSlot returns the slot of a process that has exited or could not start.
func (m *Manager) freeSlot(p *Process) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.slots.held.Add(p.key.Scope().Tenant, -1)
}

func (m *Manager) release(p *Process) {
	m.mu.Lock()
	defer m.mu.Unlock()
	tenant := p.key.Scope().Tenant
	m.active[tenant] = slices.DeleteFunc(m.active[tenant], func(other *Process) bool { return other == p })
	if len(m.active[tenant]) == 0 {
		delete(m.active, tenant)
	}
}

const (
	defaultTotal = 512
	// claimTimeout is how long a rejected tenant counts as waiting. It covers the delay between a Run's early retries.
	claimTimeout = time.Minute
)

// slots shares a node's processes between tenants. A tenant leaves one free slot for each waiting tenant that has fewer
// processes. For example, if a tenant with three stops one while a tenant with none waits, it cannot take that slot back.
type slots struct {
	total int
	// automatic means that no total is configured. It then grows to twice the highest limit of a tenant.
	automatic bool
	// held counts the processes that have not exited, including retired ones.
	held fair.Counter
	// waiting holds the time of each waiting tenant's latest rejection.
	waiting map[string]time.Time
}

func newSlots(total int) slots {
	s := slots{total: total, waiting: map[string]time.Time{}}
	if total <= 0 {
		s.total = defaultTotal
		s.automatic = true
	}
	return s
}

// take takes a slot for a tenant that is below its own limit, or records that the tenant waits.
func (s *slots) take(tenant string, limit int, now time.Time) bool {
	if s.automatic {
		s.total = max(s.total, 2*limit)
	}
	available := s.total
	for other, since := range s.waiting {
		if now.Sub(since) > claimTimeout {
			delete(s.waiting, other)
		} else if s.held.Held(other) < s.held.Held(tenant) {
			available--
		}
	}
	if !s.held.Fits(tenant, 1, available) {
		s.waiting[tenant] = now
		return false
	}
	delete(s.waiting, tenant)
	s.held.Add(tenant, 1)
	return true
}
