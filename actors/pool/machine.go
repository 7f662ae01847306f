package pool

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/psych-systems/psych-go/actors/supervision"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/messages"
)

// State is the state of a pool entry.
type State int

// The states of an entry; see the package's documentation.
const (
	Running State = iota
	Stopping
)

func (s State) String() string { return [...]string{"running", "stopping"}[s] }

const (
	// maxQueued limits the messages that wait for one connection to stop.
	maxQueued = 1024
	// maxClosed limits the statuses kept for connections that failed too often.
	maxClosed = 256
	// statusLag is the time after which a connection is assumed to have started the work for its last message.
	statusLag = time.Second
	// lostAfter is the time after which a routed message that has not arrived counts as lost.
	lostAfter = time.Minute
)

// machine is the pool's state machine. It does no I/O: it takes messages and returns effects.
type machine struct {
	max          int
	maxPerTenant int
	entries      map[messages.PoolKey]*entry
	// byID indexes entries by the digest of their keys.
	byID map[string]*entry
	// running counts each tenant's running entries, at most maxPerTenant. total is their sum, at most max.
	running map[string]int
	total   int
	// closed holds the final statuses of connections that failed too often, oldest first.
	closed []*messages.ConnectionStatus
	// disconnects holds the Disconnect requests that wait for connections to terminate.
	disconnects []*disconnecting
}

type entry struct {
	key   messages.PoolKey
	id    string
	state State
	// child is the connection's actor. It is stored here to save a map lookup on every call.
	child address
	// status is the connection's latest report, or a placeholder before the first.
	status *messages.ConnectionStatus
	// uncounted means that the connection reports without a count of its messages, as a custom [Deps.Connection] may.
	uncounted bool
	// restarts counts restarts by the supervisor.
	restarts int64
	// routed counts the messages sent to the connection. If the connection has received as many, none is in
	// flight.
	routed   uint64
	lastUsed time.Time
	// retiring is true if the key has moved to another node. A new request clears it.
	retiring bool
	// targets holds the distinct targets that the connection has served. forbidden is true if the policy now
	// rejects one of them.
	targets   []*messages.Target
	forbidden bool
	// queued holds the messages for the connection that will replace this stopping one.
	queued []envelope
}

// envelope is a message for a connection.
type envelope struct {
	// asked identifies the sender. isRequest is true if the sender waits for a response.
	asked     supervision.Asked
	isRequest bool
	message   any
	target    *messages.Target
}

// disconnecting is a Disconnect and the connections that it waits for.
type disconnecting struct {
	asked   supervision.Asked
	pending map[string]bool
	closed  int64
}

func newMachine(limit, maxPerTenant int) *machine {
	return &machine{
		max: limit, maxPerTenant: maxPerTenant, running: map[string]int{},
		entries: map[messages.PoolKey]*entry{}, byID: map[string]*entry{},
	}
}

func (m *machine) count(tenant string, delta int) {
	m.total += delta
	if m.running[tenant] += delta; m.running[tenant] == 0 {
		delete(m.running, tenant)
	}
}

// onRouted sends a message to its key's connection. Only a request creates a connection.
func (m *machine) onRouted(key messages.PoolKey, one envelope, now time.Time) []effect {
	found, known := m.entries[key]
	switch {
	case known && found.state == Running && found.forbidden && one.isRequest:
		// The session may have been opened for an alias that is now forbidden, so a request for a permitted
		// alias needs a new connection.
		found.queued = append(found.queued, one)
		return m.becomeStopping(found)
	case known && found.state == Running:
		return []effect{routeTo(found, one, now)}
	case known && len(found.queued) >= maxQueued:
		return []effect{reject{one.asked, failure.New(failure.KindBusy, fmt.Sprintf(
			"the connection to %q is closing and too many calls are queued; retry later", one.target.GetServer()), nil)}}
	case known:
		found.queued = append(found.queued, one)
		return nil
	case !one.isRequest:
		return nil
	}
	return m.create(key, []envelope{one}, now)
}

// create creates a key's connection and routes messages to it, or rejects them if the pool is full.
func (m *machine) create(key messages.PoolKey, queued []envelope, now time.Time) []effect {
	effects, err := m.evictIfFull(key.Scope().Tenant, now)
	if err != nil {
		for _, one := range queued {
			effects = append(effects, reject{one.asked, err})
		}
		return effects
	}
	made := &entry{key: key, id: key.Digest()}
	made.status = &messages.ConnectionStatus{Id: made.id, Key: key.Message(), State: "idle", Breaker: "closed",
		Server: queued[0].target.GetServer()}
	m.entries[key], m.byID[made.id] = made, made
	m.count(key.Scope().Tenant, 1)
	m.closed = slices.DeleteFunc(m.closed, func(s *messages.ConnectionStatus) bool { return s.GetId() == made.id })
	effects = append(effects, spawn{made})
	for _, one := range queued {
		effects = append(effects, routeTo(made, one, now))
	}
	return effects
}

func routeTo(to *entry, one envelope, now time.Time) effect {
	to.routed++
	if one.isRequest {
		to.remember(one.target)
	}
	to.lastUsed, to.retiring = now, to.retiring && !one.isRequest
	return route{to, one}
}

// evictIfFull stops an unused connection if a limit is reached. A tenant at its quota evicts only its own
// connections.
func (m *machine) evictIfFull(tenant string, now time.Time) ([]effect, error) {
	atQuota := m.running[tenant] >= m.maxPerTenant
	if !atQuota && m.total < m.max {
		return nil, nil
	}
	var best *entry
	for _, one := range m.entries {
		if one.unused(now) && (!atQuota || one.key.Scope().Tenant == tenant) && (best == nil || one.evictsBefore(best, tenant)) {
			best = one
		}
	}
	switch {
	case best != nil:
		return m.becomeStopping(best), nil
	case m.total >= m.max:
		return nil, failure.New(failure.KindBusy,
			fmt.Sprintf("all %d connections of the pool are in use; retry later", m.max), nil)
	default:
		return nil, failure.New(failure.KindBusy,
			fmt.Sprintf("the tenant has reached its limit of %d connections; retry later", m.maxPerTenant), nil)
	}
}

func (e *entry) unused(now time.Time) bool {
	return e.state == Running && e.drained(now) && e.status.GetCallsWaiting() == 0 && !e.status.GetListing() &&
		e.status.GetState() != "connecting"
}

// hasUndelivered reports whether a routed message may still reach a connection that has received the given number.
func (e *entry) hasUndelivered(received uint64, now time.Time) bool {
	return e.routed != received && now.Sub(e.lastUsed) < lostAfter
}

// evictsBefore reports whether e should be evicted before other to serve tenant. Entries with a Run's private
// session go last, because that session cannot be recreated. Otherwise the tenant's own entries go first.
func (e *entry) evictsBefore(other *entry, tenant string) bool {
	if own, others := e.status.GetOwnSession(), other.status.GetOwnSession(); own != others {
		return others
	}
	if own, others := e.key.Scope().Tenant == tenant, other.key.Scope().Tenant == tenant; own != others {
		return own
	}
	return e.lastUsed.Before(other.lastUsed)
}

func (m *machine) becomeStopping(one *entry) []effect {
	if one.state == Stopping {
		return nil
	}
	one.state = Stopping
	m.count(one.key.Scope().Tenant, -1)
	return []effect{stop{one}}
}

// onIdle stops an idle connection, unless a message to it is still in flight.
func (m *machine) onIdle(id string, received uint64, now time.Time) []effect {
	one, known := m.byID[id]
	if !known || one.hasUndelivered(received, now) {
		return nil
	}
	return m.becomeStopping(one)
}

// onRetire marks a connection to be stopped once it is unused.
func (m *machine) onRetire(id string) {
	if one, known := m.byID[id]; known {
		one.retiring = true
	}
}

// onRetireDue stops the retiring and forbidden connections that are no longer in use. again is true if any
// remain.
func (m *machine) onRetireDue(now time.Time) (effects []effect, again bool) {
	for _, one := range m.entries {
		switch {
		case !one.retiring && !one.forbidden || one.state != Running:
		case one.unused(now), one.forbidden && one.drained(now):
			effects = append(effects, m.becomeStopping(one)...)
		default:
			again = true
		}
	}
	return effects, again
}

func (m *machine) onStatus(status *messages.ConnectionStatus) {
	if one, known := m.byID[status.GetId()]; known {
		status.Restarts = one.restarts
		one.status, one.uncounted = status, status.GetReceived() == 0
	}
}

func (m *machine) onRestarted(id string) {
	if one, known := m.byID[id]; known {
		one.restarts++
	}
}

// onGaveUp records the final status of a connection that the supervisor is stopping because it failed too
// often.
func (m *machine) onGaveUp(id string) {
	one, known := m.byID[id]
	if !known {
		return
	}
	m.becomeStopping(one)
	m.closed = append(m.closed, &messages.ConnectionStatus{
		Id: id, Key: one.key.Message(), State: "closed", Server: one.status.GetServer(),
		Breaker: one.status.GetBreaker(), Restarts: one.restarts,
		LastError: "the connection was closed after repeated failures",
	})
	if len(m.closed) > maxClosed {
		m.closed = m.closed[1:]
	}
}

// onEnded removes a terminated connection, and creates its replacement if any queued message is a request.
func (m *machine) onEnded(id string, now time.Time) []effect {
	one, known := m.byID[id]
	if !known {
		return nil
	}
	delete(m.byID, id)
	delete(m.entries, one.key)
	if one.state == Running {
		m.count(one.key.Scope().Tenant, -1)
	}
	var effects []effect
	if slices.ContainsFunc(one.queued, func(h envelope) bool { return h.isRequest }) {
		effects = m.create(one.key, one.queued, now)
	}
	return append(effects, m.finishDisconnects(id)...)
}

// onDisconnect stops the matching connections. The response is sent once all have terminated.
func (m *machine) onDisconnect(asked supervision.Asked, request *messages.Disconnect) []effect {
	disconnect := &disconnecting{asked: asked, pending: map[string]bool{}}
	var effects []effect
	for key, one := range m.entries {
		if key.Scope().Tenant == request.GetTenant() &&
			(request.GetPrincipal() == "" || key.Scope().Principal == request.GetPrincipal()) &&
			(request.GetUrl() == "" || key.URL() == request.GetUrl()) {
			disconnect.pending[one.id] = true
			effects = append(effects, m.becomeStopping(one)...)
		}
	}
	disconnect.closed = int64(len(disconnect.pending))
	m.disconnects = append(m.disconnects, disconnect)
	return append(effects, m.finishDisconnects("")...)
}

// finishDisconnects records that connection id has terminated, and responds to the Disconnect requests that
// are now complete.
func (m *machine) finishDisconnects(id string) []effect {
	var effects []effect
	m.disconnects = slices.DeleteFunc(m.disconnects, func(d *disconnecting) bool {
		delete(d.pending, id)
		if len(d.pending) > 0 {
			return false
		}
		effects = append(effects, respond{d.asked, &messages.Disconnected{RequestId: d.asked.ID, Closed: d.closed}})
		return true
	})
	return effects
}

// list returns the statuses of a tenant's connections, or of all if tenant is "", sorted by ID.
func (m *machine) list(tenant string) []*messages.ConnectionStatus {
	var statuses []*messages.ConnectionStatus
	add := func(status *messages.ConnectionStatus) {
		if tenant == "" || status.GetKey().GetTenant() == tenant {
			statuses = append(statuses, status)
		}
	}
	for _, one := range m.entries {
		add(one.status)
	}
	for _, status := range m.closed {
		add(status)
	}
	slices.SortFunc(statuses, func(a, b *messages.ConnectionStatus) int { return strings.Compare(a.GetId(), b.GetId()) })
	return statuses
}

// addTargets replaces the status of each open connection with a copy that has one of its targets.
func (m *machine) addTargets(statuses []*messages.ConnectionStatus) {
	for i, status := range statuses {
		if one, known := m.byID[status.GetId()]; known && len(one.targets) > 0 {
			statuses[i] = proto.CloneOf(status)
			statuses[i].Target = one.targets[len(one.targets)-1]
		}
	}
}
