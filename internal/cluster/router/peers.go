package router

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/fair"
	"github.com/psych-systems/psych-go/messages"
)

// peer is a node of the cluster, possibly this one.
type peer struct {
	Peer
	// silent means that the peer does not respond.
	silent bool
	// disconnected means that the link closed while the peer was responsive, as it does when
	// a process exits, and that the peer has not responded since.
	disconnected bool
	// departed means that the peer has no lease. It is tracked until its calls are resolved.
	departed        bool
	heard, inquired time.Time
	// open and bytes are the number and total size of the requests in flight to the peer.
	open, bytes fair.Counter
}

// at returns the peer with the given address, or nil. If several peers have that address, it returns the one
// that responded most recently.
func (m *machine) at(address string) *peer {
	var found *peer
	for _, peer := range m.peers {
		if peer.Address == address && (found == nil || peer.heard.After(found.heard)) {
			found = peer
		}
	}
	return found
}

// hasMemberAt reports whether a node at an address holds a lease.
func (m *machine) hasMemberAt(address string) bool {
	for _, peer := range m.peers {
		if peer.Address == address && !peer.departed {
			return true
		}
	}
	return false
}

// onMembers applies a new member list, after which any connection may have a new owner.
func (m *machine) onMembers(members []Peer, now time.Time) []effect {
	var effects []effect
	present := map[string]bool{}
	for _, member := range members {
		present[member.ID] = true
		known := m.peers[member.ID]
		if known == nil || known.departed {
			// A peer that has just acquired a lease is alive, so treat it as responsive.
			known = cmp.Or(known, &peer{})
			known.heard = now
			known.silent = false
			known.disconnected = false
		}
		known.Peer = member
		m.peers[member.ID] = known
	}
	for id, peer := range m.peers {
		peer.departed = !present[id]
	}
	for _, route := range m.routes {
		route.owner = ""
		route.failures = 0
		effects = append(effects, m.advance(route, now)...)
	}
	for _, peer := range m.peers {
		if peer.departed {
			effects = append(effects, m.resolveDeparted(peer, now)...)
		}
	}
	return effects
}

// resolveDeparted reroutes the repeatable requests of a peer that has lost its lease. Its other calls stay
// pending while its process may be alive, because it can still report each call's result or that the call was
// not sent. [machine.overdue] limits that wait.
func (m *machine) resolveDeparted(from *peer, now time.Time) []effect {
	exited := m.hasMemberAt(from.Address) || (from.disconnected && now.Sub(from.heard) > m.deps.Budget/reconnectShare)
	var effects []effect
	for _, request := range m.open {
		if request.peer == from && (exited || request.repeatable()) {
			effects = append(effects, m.onLost(request, now)...)
		}
	}
	if from.open.Total() == 0 {
		delete(m.peers, from.ID)
	}
	return append(effects, m.gatherGone(from.ID)...)
}

// reconnectShare sets how long a live peer has to restore a closed link: Deps.Budget / reconnectShare. That
// time is shorter than a lease, so the router has detected a crash by the time the peer's lease expires.
const reconnectShare = 3

// onResumed restarts the silence timeout of each responsive peer after this process was paused, because it
// could not receive responses during the pause.
func (m *machine) onResumed(now time.Time) {
	for _, peer := range m.peers {
		if !peer.silent {
			peer.heard = now
		}
	}
}

// onMoved invalidates a route that points to this node.
func (m *machine) onMoved(digest string) {
	if route := m.routes[digest]; route != nil && route.owner == m.deps.Self.Address {
		route.owner = ""
	}
}

// onHeard records a peer's response to an inquiry.
func (m *machine) onHeard(id string, now time.Time) []effect {
	by := m.peers[id]
	if by == nil {
		return nil
	}
	by.heard = now
	by.disconnected = false
	// Report every response, not only the first after a silence, because the peer may have been reported as
	// unresponsive before the router restarted.
	effects := []effect{reached{id, true}}
	if !by.silent {
		return effects
	}
	by.silent = false
	for _, route := range m.routes {
		if route.owner == by.Address {
			effects = append(effects, m.advance(route, now)...)
		}
	}
	return effects
}

// onUnreachable marks a peer whose link closed as silent, and immediately sends it an inquiry.
func (m *machine) onUnreachable(address string, now time.Time) []effect {
	found := m.at(address)
	if found == nil || found.Address == m.deps.Self.Address {
		return nil
	}
	var effects []effect
	if !found.silent {
		found.silent = true
		found.disconnected = true
		effects = append(effects, reached{found.ID, false})
	}
	return append(effects, m.inquire(found, now)...)
}

// inquire sends a peer a heartbeat, with the IDs of the requests on which the peer has not reported recently.
func (m *machine) inquire(of *peer, now time.Time) []effect {
	of.inquired = now
	inquiry := &messages.Inquire{To: of.ID, From: m.deps.Self.ID}
	for id, request := range m.open {
		if request.peer == of && now.Sub(request.heard) >= inquireAfter && len(inquiry.GetIds()) < maxInquiryIDs {
			inquiry.Ids = append(inquiry.Ids, id)
		}
	}
	return []effect{sendMessage{of.Peer, inquiry}}
}

// onTick sends inquiries and enforces timeouts.
func (m *machine) onTick(now time.Time) []effect {
	var effects []effect
	for _, peer := range m.peers {
		if peer.Address == m.deps.Self.Address {
			// This node needs no heartbeat, but its carrier can lose a request in a restart like any other.
			if peer.open.Total() > 0 && now.Sub(peer.inquired) >= inquireAfter {
				effects = append(effects, m.inquire(peer, now)...)
			}
			continue
		}
		if !peer.silent && now.Sub(peer.heard) > silenceTimeout {
			peer.silent = true
			effects = append(effects, reached{peer.ID, false})
		}
		if now.Sub(peer.inquired) >= inquireAfter {
			effects = append(effects, m.inquire(peer, now)...)
		}
		if peer.departed {
			effects = append(effects, m.resolveDeparted(peer, now)...)
		}
	}
	for _, request := range m.open {
		effects = append(effects, m.overdue(request, now)...)
	}
	effects = append(effects, m.gatherOverdue(now)...)
	effects = append(effects, m.gatherAgain(now)...)
	m.sweep(now)
	return effects
}

// overdue fails a request that has waited too long.
func (m *machine) overdue(request *request, now time.Time) []effect {
	late := !request.deadline.IsZero() && now.After(request.deadline.Add(deadlineGrace))
	switch {
	case request.state == Seeking && (late || m.searchExpired(request, now)):
		m.dequeue(request)
		return m.fail(request, noOwnerError(request))
	case request.state == Seeking:
		return nil
	case late, request.peer.silent && now.Sub(request.peer.heard) > m.deps.Budget:
		call, isCall := request.message.(*messages.CallTool)
		m.forget(request)
		if isCall {
			return []effect{respond{request.asked, unknownOutcome(call)}}
		}
		return []effect{reject{request.asked, failure.New(failure.KindMcpServerUnreachable, fmt.Sprintf(
			"the node that owns the connection to %q is not responding", serverOf(request)), messages.ErrOwnFault)}}
	default:
		return nil
	}
}

// target returns the request's target. It is nil for a nil request.
func (q *request) target() *messages.Target {
	if q == nil {
		return nil
	}
	if targeted, ok := q.message.(interface{ GetTarget() *messages.Target }); ok {
		return targeted.GetTarget()
	}
	return nil
}

func (q *request) tenant() string { return q.target().GetKey().GetTenant() }

func serverOf(request *request) string { return request.target().GetServer() }

// sweep removes unused routes, and drops the one-way messages for which no owner was found within Deps.Budget.
func (m *machine) sweep(now time.Time) {
	if now.Sub(m.swept) < time.Second {
		return
	}
	m.swept = now
	for digest, route := range m.routes {
		route.waiting = slices.DeleteFunc(route.waiting, func(w *request) bool { return w.notice && now.Sub(w.since) > m.deps.Budget })
		if len(route.waiting) == 0 && !route.locating && now.Sub(route.used) > routeTTL {
			delete(m.routes, digest)
		}
	}
}
