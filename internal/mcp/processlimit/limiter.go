package processlimit

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/fair"
	"github.com/psych-systems/psych-go/internal/base/modeltext"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/messages"
)

const defaultTotal = 512

// Limiter holds the slots of one node. It is safe for concurrent use, and none of its methods waits for a slot.
type Limiter struct {
	mu    sync.Mutex
	total int
	// automatic means that no total is configured. It then grows to twice the highest limit of a tenant.
	automatic bool

	slots map[toolcall.ProcessID]*slot
	// active counts each tenant's slots against max_processes. held counts them against total, together with the processes
	// that are retired or stopping. pinned counts only the pinned slots.
	active, held, pinned fair.Counter
	// alive counts the processes that have not exited.
	alive int
	// bookings counts the granted bookings.
	bookings uint64

	// waiters holds each tenant's waiting Runs that need several processes, oldest first.
	waiters map[string][]*waiter
	// claims holds each tenant's latest request that the node's limit has rejected.
	claims map[string]claim
}

// slot is the capacity that one session occupies. It exists while it has a process or a booking.
type slot struct {
	// processes has two elements only while a connection replaces a process that has not started to stop.
	processes []*Permit
	bookings  int
	// lastBooking is the number of the slot's latest booking.
	lastBooking uint64
	// pinned means that the session is private, and that no work in progress will end it. For example, its Run waits for an
	// approval, or it belongs to a client of the gateway.
	pinned bool
}

// New returns a Limiter for total processes of all tenants together; 0 selects the default.
func New(total int) *Limiter {
	l := &Limiter{
		total:   total,
		slots:   map[toolcall.ProcessID]*slot{},
		waiters: map[string][]*waiter{},
		claims:  map[string]claim{},
	}
	if total <= 0 {
		l.total = defaultTotal
		l.automatic = true
	}
	return l
}

func (l *Limiter) growTotal(tenantLimit int) {
	if l.automatic {
		l.total = max(l.total, 2*tenantLimit)
	}
}

// update applies a change to a slot, which it creates and removes as necessary, and corrects the counters.
func (l *Limiter) update(id toolcall.ProcessID, change func(*slot)) {
	s := l.slots[id]
	if s == nil {
		s = &slot{pinned: id.IsPrivate()}
		l.slots[id] = s
	}
	l.count(id.Scope.Tenant, s, -s.size())
	change(s)
	l.count(id.Scope.Tenant, s, s.size())
	if s.size() == 0 {
		delete(l.slots, id)
	}
}

func (s *slot) size() int { return max(len(s.processes), min(s.bookings, 1)) }

func (l *Limiter) count(tenant string, s *slot, amount int) {
	l.active.Add(tenant, amount)
	l.held.Add(tenant, amount)
	if s.pinned {
		l.pinned.Add(tenant, amount)
	}
}

// Permit allows one process to run. Its holder must call [Permit.Exited] once.
type Permit struct {
	limiter *Limiter
	id      toolcall.ProcessID
	// secrets identifies the secret values in the process's environment.
	secrets string
	retired chan struct{}
	// leaving means that the process is retired or stopping, and has left its slot.
	leaving bool
}

// Take returns the permit for a session's process. It uses the slot that a Run has booked for that session, or else a free
// one, and fails with [failure.Busy] if there is none. limit is the tenant's max_processes.
//
// Take first retires the processes of the same Scope and launcher whose secret values have another identity than secrets.
func (l *Limiter) Take(key messages.PoolKey, session, secrets string, limit int) (*Permit, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.growTotal(limit)
	id := toolcall.ProcessOf(key, session)
	permit := &Permit{limiter: l, id: id, secrets: secrets, retired: make(chan struct{})}
	l.retireOlder(permit)
	if s := l.slots[id]; s == nil || len(s.processes) > 0 {
		unbooked := &demand{tenant: id.Scope.Tenant, limit: limit, wanted: []toolcall.ProcessID{id}}
		if lack := l.admit(unbooked, 1); lack.count > 0 {
			return nil, lack.errorFor(id, limit)
		}
	} else if l.alive >= l.total { // the slot's previous process has not exited yet
		return nil, shortage{nodeFull: true}.errorFor(id, limit)
	}
	l.alive++
	l.update(id, func(s *slot) { s.processes = append(s.processes, permit) })
	return permit, nil
}

func (l *Limiter) retireOlder(current *Permit) {
	for id, s := range l.slots {
		if id.Scope != current.id.Scope || id.URL != current.id.URL {
			continue
		}
		for _, other := range slices.Clone(s.processes) {
			if other.secrets != current.secrets {
				close(other.retired)
				l.leave(other)
			}
		}
	}
}

// leave makes a process count only against the node's limit.
func (l *Limiter) leave(p *Permit) {
	if p.leaving {
		return
	}
	p.leaving = true
	l.held.Add(p.id.Scope.Tenant, 1)
	l.update(p.id, func(s *slot) {
		s.processes = slices.DeleteFunc(s.processes, func(other *Permit) bool { return other == p })
	})
}

// Retired is closed when a process with newer secrets has replaced this one.
func (p *Permit) Retired() <-chan struct{} { return p.retired }

// Stopping reports that the process is being stopped. It then no longer counts against max_processes.
func (p *Permit) Stopping() {
	p.limiter.mu.Lock()
	defer p.limiter.mu.Unlock()
	p.limiter.leave(p)
}

// Exited reports that the process has exited or could not start.
func (p *Permit) Exited() {
	l := p.limiter
	l.mu.Lock()
	defer l.mu.Unlock()
	l.leave(p)
	l.held.Add(p.id.Scope.Tenant, -1)
	l.alive--
}

// demand describes the processes that a Run needs together, or the one process of a start without a booking.
type demand struct {
	tenant string
	limit  int
	wanted []toolcall.ProcessID
	// runID and started are zero without a booking.
	runID   string
	started time.Time
	// holdsSlots means that the Run has a private process, or has a parent that may have one. Waiting Runs may need that
	// slot, so this Run must not wait for them.
	holdsSlots bool
}

// shortage is the number of slots that a demand lacks under the tenant's limit, or under the node's if nodeFull is set.
type shortage struct {
	count    int
	nodeFull bool
}

func (s shortage) errorFor(id toolcall.ProcessID, limit int) error {
	cause := toolcall.ErrNodeFull
	if !s.nodeFull {
		reached := fmt.Errorf("tenant %q has reached max_processes (%d); raise it or lower timeouts.idle", id.Scope.Tenant, limit)
		cause = modeltext.With(reached, "too many stdio processes are running; retry later")
	}
	return failure.New(failure.KindBusy, "cannot start "+id.URL+": "+cause.Error(), cause)
}

// missing returns how many of a demand's processes have no slot.
func (l *Limiter) missing(d *demand) (count int) {
	for _, id := range d.wanted {
		if l.slots[id] == nil {
			count++
		}
	}
	return count
}

// admit returns what a demand lacks to get count more slots. It excludes the slots that are reserved for others.
func (l *Limiter) admit(d *demand, count int) shortage {
	inTenant, onNode := l.starvedBy(d)
	free := d.limit - l.active.Held(d.tenant)
	if inTenant != nil {
		free -= l.missing(inTenant.demand)
	}
	if count > free {
		return shortage{count: count - free}
	}
	lacking := lackingOnNode(&l.held, d.tenant, count, l.total-l.reservedOnNode(d, onNode))
	switch yieldsToOtherTenant := onNode != nil && onNode.tenant != d.tenant; {
	case lacking == 0, yieldsToOtherTenant: // two tenants must not each leave slots for the other
		delete(l.claims, d.tenant)
	case onNode == nil && (count == 1 || l.canFit(d)):
		l.claims[d.tenant] = claim{at: time.Now(), count: count}
	}
	return shortage{count: lacking, nodeFull: true}
}

// lackingOnNode returns how many of count more slots exceed a tenant's share of total. It leaves held unchanged.
func lackingOnNode(held *fair.Counter, tenant string, count, total int) int {
	taken := 0
	for taken < count && held.Fits(tenant, 1, total) {
		held.Add(tenant, 1)
		taken++
	}
	held.Add(tenant, -taken)
	return count - taken
}
