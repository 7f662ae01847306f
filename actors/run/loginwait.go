package run

import (
	"slices"
	"time"

	"github.com/psych-systems/psych-go/journal"
)

// loginKey identifies a wait for a login within one turn, across the attempts that find the login still missing.
type loginKey struct{ callID, server, consent string }

// loginExpiries holds the time at which each of a turn's waits for a login expires.
type loginExpiries map[loginKey]time.Time

func loginKeyOf(wait *journal.Suspended) loginKey {
	return loginKey{wait.CallID, wait.Server, wait.Consent}
}

// isOwnLogin reports whether a wait is for a login, and does not belong to a sub-agent.
func isOwnLogin(wait *journal.Suspended) bool {
	return wait.Reason == journal.ReasonAuthorization && wait.Origin == journal.Origin{}
}

func (w *waiter) observeLoginWait(entry journal.Entry) {
	switch entry := entry.(type) {
	case journal.TurnStarted:
		w.loginExpiries = nil
	case journal.Suspended:
		if !isOwnLogin(&entry) {
			return
		}
		if w.loginExpiries == nil {
			w.loginExpiries = loginExpiries{}
		}
		w.loginExpiries[loginKeyOf(&entry)] = entry.ExpiresAt
	}
}

// keepLoginExpiry is called for a new wait for a login. If the Run has already waited for that login and was resumed in
// vain, the wait keeps its first expiry. Otherwise a client that polls would keep an old request alive forever.
func (w *waiter) keepLoginExpiry(wait *journal.Suspended, now time.Time) {
	if first := w.loginExpiries[loginKeyOf(wait)]; first.After(now) {
		wait.ExpiresAt = first
	}
}

// missedLogin reports whether the Run is about to wait for a login that may have taken place already. A login wakes the
// user's executing Runs with a ChildChanged record. If one has arrived since the Run's last claim, the Run must try again,
// because nothing would wake it later.
func (w *waiter) missedLogin() bool {
	if w.log.ChildChangedSeq <= w.children.polledAt {
		return false
	}
	return w.listing != nil || slices.ContainsFunc(w.table.list(phasesHeld), func(call *toolCall) bool { return isOwnLogin(call.wait) })
}

// owesLoginRetry reports whether the Run is being handed over before it could send a call again after a login. It must
// then not stay suspended.
func (w *waiter) owesLoginRetry() bool {
	followsLogin := func(call *toolCall) bool { return call.resumption.decision == nil }
	return w.handingOver && (w.missedLogin() || slices.ContainsFunc(w.table.list(phasesResumable), followsLogin))
}
