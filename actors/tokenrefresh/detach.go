package tokenrefresh

import (
	"errors"
	"fmt"
	"slices"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/mcp/oauthgrant"
	"github.com/psych-systems/psych-go/messages"
)

// detachedFlows tracks the consent flows that continue although no request waits for them.
type detachedFlows struct {
	// numbers identifies the flows that are still open.
	numbers []uint64
	// consented is true once a flow has succeeded.
	consented bool
}

func (d *detachedFlows) status() oauthgrant.Status {
	return oauthgrant.Status{Open: len(d.numbers) > 0, Consented: d.consented}
}

// onDetached handles a consent flow whose user has got the login page from a web application, and may never return. It
// fails the requests that wait for the flow, and lets the flow continue. Later requests are handled as if there were no
// flow: each tries its own, which fails immediately unless the user has started the login again.
func (m *machine) onDetached(number uint64) []effect {
	if m.consent == nil || m.consent.number != number {
		return nil
	}
	m.consent = nil
	m.detached.numbers = append(m.detached.numbers, number)
	why := failure.New(failure.KindAuthorizationRequired,
		fmt.Sprintf("server %q requires user authorization: the user has not finished logging in", m.rules.server), nil)
	var effects []effect
	for _, waiter := range m.takeWaiters(number) {
		effects = append(effects, respondFailure{waiter.asked, why})
	}
	return effects
}

// onDetachedDone handles the result of a flight that is not active. Only the success of a detached flow changes anything.
func (m *machine) onDetachedDone(number uint64, err error) []effect {
	at := slices.Index(m.detached.numbers, number)
	if at < 0 {
		return nil
	}
	m.detached.numbers = slices.Delete(m.detached.numbers, at, at+1)
	if !errors.Is(err, messages.ErrStaleKey) {
		return nil
	}
	m.detached.consented = true
	return m.becomeMoved()
}
