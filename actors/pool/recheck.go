package pool

import (
	"slices"
	"time"

	"github.com/psych-systems/psych-go/messages"
)

// Recheck notifies the pool of a policy change. The pool stops each connection that has
// served a target which Admit now rejects. Calls in flight finish first, so that their
// outcomes are known. Admit must not block.
type Recheck struct {
	Admit func(key messages.PoolKey, target *messages.Target) error
}

// maxTargets limits the targets that the pool remembers for one connection. Once a connection has reached it, the pool
// may have missed a target that a new policy forbids, so any [Recheck] stops that connection.
const maxTargets = 64

// remember records a target that the connection has served, so that a later [Recheck] can test it against the new
// policy. The pool key alone is not enough for that: Specs that share a connection can use different aliases for the
// server and different names for the credential, and the policy depends on both.
func (e *entry) remember(target *messages.Target) {
	known := slices.ContainsFunc(e.targets, func(other *messages.Target) bool {
		sameNames := other.GetServer() == target.GetServer() && other.GetCredential() == target.GetCredential()
		return sameNames && other.GetIdentityListed() == target.GetIdentityListed()
	})
	if !known && len(e.targets) < maxTargets {
		e.targets = append(e.targets, target)
	}
}

// recheckQueued fails the waiting requests that the policy now rejects.
func (m *machine) recheckQueued(check Recheck) (effects []effect) {
	for key, w := range m.waiters {
		// Fail these requests as if their connection had closed, and not with the policy's error. A Run retries after
		// such a failure, and the retry is then handled like any new request under the new policy.
		effects = append(effects, m.rejectQueued(w, errDisconnected, func(queued envelope) bool { return check.Admit(key, queued.target) != nil })...)
	}
	return effects
}

// onRecheck marks each connection as forbidden if the new policy rejects a target that it has served, or if it has
// served too many targets to remember them all. onRetireDue stops these connections once their calls have finished.
func (m *machine) onRecheck(check Recheck) {
	m.lastUses.forget(func(key messages.PoolKey, status *messages.ConnectionStatus) bool {
		return check.Admit(key, status.GetTarget()) != nil
	})
	for key, connection := range m.entries {
		connection.forbidden = len(connection.targets) == maxTargets || slices.ContainsFunc(connection.targets, func(target *messages.Target) bool {
			return check.Admit(key, target) != nil
		})
	}
}

// drained reports whether the connection has no call in flight, no message is in flight to it, and the pool has sent
// it nothing for the duration idle. Unlike [entry.unused], it ignores queued calls, listings and dials.
func (e *entry) drained(idle time.Duration, now time.Time) bool {
	current := e.uncounted || !e.hasUndelivered(e.status.GetReceived(), now)
	return current && now.Sub(e.lastUsed) >= idle && e.status.GetCallsInFlight() == 0
}
