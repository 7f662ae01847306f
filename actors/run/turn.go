package run

import (
	"errors"
	"fmt"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/offer"
	"github.com/psych-systems/psych-go/spec"
)

// becomeResolving asks every server of the Spec for its catalogue.
func (m *machine) becomeResolving() []effect {
	if m.state == Resolving {
		return nil
	}
	m.state = Resolving
	m.servers = make([]resolution, len(m.spec.MCPServers))
	var effects []effect
	for i := range m.spec.MCPServers {
		effects = append(effects, findTarget{purpose: forCatalogue(m.resolving(), i), server: &m.spec.MCPServers[i]})
	}
	return append(effects, m.resolved()...)
}

// resolving is the turn that is being resolved: the current one after a
// restart, else the next.
func (m *machine) resolving() int {
	if m.log.Turn > 0 && !(m.log.Answered && m.log.Settled()) {
		return m.log.Turn
	}
	return m.log.Turn + 1
}

// onCatalogueTarget asks a server whose key is known.
func (m *machine) onCatalogueTarget(turn, index int, target *messages.Target, err error, now time.Time) []effect {
	if m.state != Resolving || turn != m.resolving() || m.servers[index].done {
		return nil
	}
	if err != nil {
		return m.onTools(index, nil, err, now)
	}
	id := fmt.Sprintf("%s/%d/%d", m.runID, turn, index)
	if again := m.servers[index].rounds; again > 0 {
		id += fmt.Sprintf("/again%d", again)
	}
	m.servers[index].requestID = id
	return []effect{getCatalogue{requestID: id, target: target, view: m.view(m.spec.MCPServers[index]), optional: m.dispensable(index)}}
}

// onCatalogue takes a server's answer; err stands for an answer that never came.
func (m *machine) onCatalogue(requestID string, snapshot *messages.Snapshot, err error, now time.Time) []effect {
	if m.state != Resolving {
		return nil
	}
	for i := range m.servers {
		if server := &m.servers[i]; server.requestID == requestID && !server.done {
			if errors.Is(err, messages.ErrStaleKey) && server.rekeyed < messages.MaxRekeys {
				server.requestID = ""
				server.rekeyed++
				server.rounds++
				return []effect{findTarget{purpose: forCatalogue(m.resolving(), i), server: &m.spec.MCPServers[i]}}
			}
			return m.onTools(i, snapshot, err, now)
		}
	}
	return nil
}

const (
	// awayTime is how long a Run asks again for tools that are away, counted from the first
	// time, and awayPause is in between.
	awayTime  = time.Minute
	awayPause = time.Second
)

// waitsOut reports whether a Run waits for tools that are away: for a fault of the runtime's
// own, and once it has begun its work, for each server that it cannot do without.
func (m *machine) waitsOut(server spec.Server, err error) bool {
	transient := failure.KindOf(err) == failure.KindMcpServerUnreachable || m.survivesOutages() && serverOutage(&server, err) != nil
	return errors.Is(err, messages.ErrOwnFault) ||
		m.log.Turn > 0 && transient && (!m.tolerates(server, err) || m.survivesOutages() && m.owesCall(server.Name))
}

// onTools ends the resolution of a server.
func (m *machine) onTools(index int, snapshot *messages.Snapshot, err error, now time.Time) []effect {
	server := &m.servers[index]
	if errors.Is(err, policy.ErrServerClosed) {
		snapshot, err = &messages.Snapshot{}, nil
	}
	if definition := &m.spec.MCPServers[index]; m.waitsOut(*definition, err) {
		if cause := serverOutage(definition, err); cause != nil && m.survivesOutages() {
			server.done = true
			m.scheduleRetry(*cause, now)
			return m.resolved()
		}
		if server.away.IsZero() {
			server.away = now
		}
		if now.Sub(server.away) < awayTime {
			server.requestID = ""
			server.rounds++
			return []effect{findTargetLater{findAgain{m.resolving(), index}, awayPause}}
		}
	}
	server.snapshot, server.err, server.done = snapshot, err, true
	m.holdForConsent(index, err, now)
	return m.resolved()
}

// onFindAgain asks for a server's tools again.
func (m *machine) onFindAgain(turn, index int) []effect {
	if m.state != Resolving || turn != m.resolving() || m.servers[index].done {
		return nil
	}
	return []effect{findTarget{purpose: forCatalogue(turn, index), server: &m.spec.MCPServers[index]}}
}

// holdForConsent has the Run wait where a server's tools cannot be listed without a
// person's consent, and records outlive the process.
func (m *machine) holdForConsent(index int, err error, now time.Time) {
	if m.wantsConsent(err) {
		m.held.set("", journal.Suspended{
			Reason: journal.ReasonAuthorization, Server: m.spec.MCPServers[index].Name,
			Because: err.Error(), ExpiresAt: now.Add(m.patience()),
		})
	}
}

// wantsConsent reports whether an error is one that the Run can wait out.
func (m *machine) wantsConsent(err error) bool {
	return m.mayWait(journal.ReasonAuthorization) && failure.KindOf(err) == failure.KindAuthorizationRequired
}

// resolved ends the resolution once every server has answered.
func (m *machine) resolved() []effect {
	for i := range m.servers {
		if !m.servers[i].done {
			return nil
		}
	}
	servers := make([]offer.Server, len(m.servers))
	for i, found := range m.servers {
		definition := m.spec.MCPServers[i]
		if found.err != nil && !m.wantsConsent(found.err) && !m.tolerates(definition, found.err) {
			return m.fail(found.err)
		}
		servers[i] = offer.Server{
			Alias: definition.Name, Snapshot: found.snapshot, Unreachable: found.err,
			Tenant: m.rules.tenant(definition.Name), Spec: definition.Grant(),
			Preload: definition.Preload, Description: m.rules.describe(definition.Name),
		}
	}
	turn := m.resolving()
	if turn == m.log.Turn && m.log.Answered {
		discloseAgain(servers, m.log.Servers)
	}
	if _, waits := m.held[""]; waits || m.outages.next != nil {
		return m.rest()
	}
	resolved, err := offer.Resolve(m.offer, servers, m.rules.hosts, m.rules.budget)
	if err != nil {
		return m.fail(err)
	}
	resolved = resolved.WithPrograms(m.spec.CodeExecution)
	if m.guards.large || m.log.Compaction != (journal.Compaction{}) {
		resolved = resolved.WithOutputs()
	} else if resolved != m.offer {
		m.newOffer = resolved
	}
	m.offer, m.offerTurn = resolved, turn
	if turn == m.log.Turn {
		return m.proceed()
	}
	began := journal.TurnStarted{Turn: turn, Tools: resolved.Recorded, Servers: resolved.Servers}
	if m.client != nil {
		return m.write(began, m.askedByClient(turn))
	}
	return m.write(began)
}

// discloseAgain has a turn whose answer is there show whole, or defer, what it did when the
// model was asked: it may have called by name what would be deferred by now.
func discloseAgain(servers []offer.Server, before []journal.OfferedServer) {
	for i, known := range before {
		if i < len(servers) && known.ToolCount > 0 {
			servers[i].Preload = new(!known.Deferred)
		}
	}
}

// tolerates reports whether the Run goes on without a server: only an optional
// one that cannot be reached. Every other failure is told, not hidden. The one call of a
// client is told of its own server's alone.
func (m *machine) tolerates(server spec.Server, err error) bool {
	return m.client != nil || server.Optional && failure.KindOf(err) == failure.KindMcpServerUnreachable
}

const (
	undispatchableSentence = "the model repeatedly requested calls that cannot be made"
	interruptedSentence    = "the run was interrupted while the call was in flight"
)

func turnLimitSentence(turns int) string {
	return fmt.Sprintf("the run reached its limit of %d turns", turns)
}

func deadlineSentence(deadline time.Duration, wait journal.RetryScheduled) string {
	message := fmt.Sprintf("the run exceeded its deadline of %s", deadline)
	if wait.Dependency == journal.DependencyTask {
		return message + "; last task status: " + wait.Because
	}
	if wait.Attempt > 0 {
		message += "; last error: " + wait.Because
	}
	return message
}
