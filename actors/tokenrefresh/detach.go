package tokenrefresh

import (
	"errors"
	"fmt"
	"slices"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/mcp/webconsent"
	"github.com/psych-systems/psych-go/messages"
)

// onDetached handles a consent flow whose user has got the login page from a web application, and may never return. It
// fails the requests that wait for the flow, and lets the flow continue. Later requests are handled as if there were no
// flow: each tries its own, which fails immediately unless the user has started the login again.
func (m *machine) onDetached(number uint64) []effect {
	if m.consent == nil || m.consent.number != number {
		return nil
	}
	m.consent = nil
	m.detached = append(m.detached, number)
	why := failure.New(failure.KindAuthorizationRequired,
		fmt.Sprintf("server %q requires user authorization: the user has not finished logging in", m.rules.server), nil)
	var effects []effect
	for _, one := range m.takeWaiters(number) {
		effects = append(effects, respondFailure{one.asked, why})
	}
	return effects
}

// onDetachedDone handles the result of a flight that is not active. Only the success of a detached flow changes anything.
func (m *machine) onDetachedDone(number uint64, err error) []effect {
	at := slices.Index(m.detached, number)
	if at < 0 {
		return nil
	}
	m.detached = slices.Delete(m.detached, at, at+1)
	if !errors.Is(err, messages.ErrStaleKey) {
		return nil
	}
	m.consented = true
	return m.becomeMoved()
}

func (m *machine) detachedStatus() webconsent.Status {
	return webconsent.Status{Open: len(m.detached) > 0, Consented: m.consented}
}
