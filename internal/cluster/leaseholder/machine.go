package leaseholder

import (
	"errors"
	"slices"

	"github.com/psych-systems/psych-go/cluster/membership"
)

// state is the status of a membership; see the package documentation.
type state int

const (
	joining state = iota
	member
	draining
	fenced
	left
)

func (s state) String() string {
	return [...]string{"joining", "member", "draining", "fenced", "left"}[s]
}

// machine is the membership state machine. It does no I/O: it takes events and returns effects.
type machine struct {
	rules rules
	state state
	// fence is when the member stops being valid.
	fence moment
	// sent is when the last renewal was sent, and due is when the next one should be sent. renewing is set
	// while a renewal is in flight.
	sent, due moment
	renewing  bool
	// cause is the error of the last renewal, or nil.
	cause error
	// members is the latest list, or nil before the first.
	members []membership.Member
	// failing maps the ID of each unreachable member to the time when it became unreachable.
	failing map[string]moment
}

// newMachine returns the state after a successful join that was sent at the given time.
func newMachine(r rules, sent moment) *machine {
	return &machine{rules: r, fence: sent + r.validity(), sent: sent, due: sent, failing: map[string]moment{}}
}

func (m *machine) over() bool { return m.state == fenced || m.state == left }

// next returns the deadline for calling [machine.onTime].
func (m *machine) next() moment {
	if m.renewing {
		return m.fence
	}
	return min(m.due, m.fence)
}

// onTime ends the membership if its validity has expired, or else starts a renewal if one is due.
func (m *machine) onTime(now moment) []effect {
	switch {
	case m.over():
		return nil
	case now >= m.fence:
		return m.becomeFenced(&membership.Fenced{ID: m.rules.id, Cause: m.cause}, false)
	case m.renewing || now < m.due:
		return nil
	}
	m.renewing = true
	m.sent = now
	m.due = now + m.rules.period()
	return []effect{renew{sent: now, timeout: min(m.rules.timeout(), m.fence-now)}}
}

// onRenewed handles a successful renewal. A response that arrives after the validity deadline (m.fence) still
// ends the membership, because a caller may already have seen that the member is not valid.
func (m *machine) onRenewed(sent, now moment, members []membership.Member) []effect {
	m.renewing = false
	if m.over() {
		return nil
	}
	if now >= m.fence {
		return m.onTime(now)
	}
	at := slices.IndexFunc(members, func(member membership.Member) bool { return member.ID == m.rules.id })
	if at < 0 {
		return m.becomeFenced(&membership.Lost{ID: m.rules.id}, false)
	}
	m.cause = nil
	m.fence = sent + m.rules.validity()
	m.state = member
	if members[at].Draining {
		m.state = draining
	}
	effects := []effect{extend{m.fence}}
	if m.members == nil || !slices.EqualFunc(m.members, members, same) {
		m.members = slices.Clone(members)
		effects = append(effects, publish{m.members})
		m.pruneFailing()
	}
	if reached := m.reached(sent); !m.hasQuorum(reached) {
		why := &membership.Isolated{ID: m.rules.id, Reached: len(reached), Members: len(members)}
		return append(effects, m.becomeFenced(why, true)...)
	}
	return effects
}

func same(a, b membership.Member) bool {
	joined := a.Joined.Equal(b.Joined)
	a.Joined = b.Joined
	return joined && a == b
}

// onRenewalFailed schedules a retry, unless the lease is lost.
func (m *machine) onRenewalFailed(now moment, err error) []effect {
	m.renewing = false
	if m.over() {
		return nil
	}
	if lost, ended := errors.AsType[*membership.Lost](err); ended {
		return m.becomeFenced(lost, false)
	}
	m.cause = err
	m.due = max(m.due, now+m.rules.gap())
	return m.onTime(now)
}

// onChange schedules the next renewal earlier, because the member list may have changed. A burst of changes
// causes one renewal.
func (m *machine) onChange() { m.due = min(m.due, m.sent+m.rules.gap()) }

// onReached records whether a peer is reachable. It ignores non-members.
func (m *machine) onReached(id string, ok bool, now moment) {
	if ok || !slices.ContainsFunc(m.members, func(member membership.Member) bool { return member.ID == id }) {
		delete(m.failing, id)
		return
	}
	if _, known := m.failing[id]; !known {
		m.failing[id] = now
	}
}

func (m *machine) pruneFailing() {
	for id := range m.failing {
		if !slices.ContainsFunc(m.members, func(member membership.Member) bool { return member.ID == id }) {
			delete(m.failing, id)
		}
	}
}

// reached returns all members except those that had been unreachable for longer than the partition timeout
// when the renewal was sent.
func (m *machine) reached(sent moment) (reached []membership.Member) {
	for _, member := range m.members {
		since, failing := m.failing[member.ID]
		if !failing || member.ID == m.rules.id || sent-since <= m.rules.partitionTimeout() {
			reached = append(reached, member)
		}
	}
	return reached
}

// hasQuorum reports whether reached is a majority of the members, or half of them including the oldest.
// Exactly one side of a two-way partition has a quorum.
func (m *machine) hasQuorum(reached []membership.Member) bool {
	switch twice := 2 * len(reached); {
	case twice == len(m.members):
		return reached[0].ID == m.members[0].ID
	default:
		return twice > len(m.members)
	}
}

// onExtendTooLate ends the membership when a renewal succeeded, but Valid returned false before the new
// deadline was stored.
func (m *machine) onExtendTooLate() []effect {
	if m.over() {
		return nil
	}
	return m.becomeFenced(&membership.Fenced{ID: m.rules.id, Cause: m.cause}, false)
}

func (m *machine) becomeFenced(why error, release bool) []effect {
	m.state = fenced
	return []effect{lose{why: why, release: release}}
}

// becomeLeft ends the membership at the node's own request.
func (m *machine) becomeLeft() { m.state = left }
