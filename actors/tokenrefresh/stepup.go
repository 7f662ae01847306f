package tokenrefresh

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/mcp/oauthgrant"
)

// A step-up is a request for more scopes, made because the server rejected an operation with insufficient_scope (RFC 6750
// section 3.1).

const (
	// stepUpMemory is how long a step-up is not repeated, whatever its result.
	stepUpMemory = time.Minute
	// maxStepUps limits the step-ups within stepUpMemory, so that a server that keeps naming new scopes cannot cause a
	// flood of token requests.
	maxStepUps = 256
)

// stepUp handles a request that the server rejected for insufficient scope. It requests a token with the current scopes
// plus those that the server's challenge names. If those have been requested recently, the user has withheld them, or
// the challenge names none, it fails the request instead.
func (m *machine) stepUp(waiter waiter, now time.Time) []effect {
	named := m.rules.scopes(waiter.need.refusal.Challenge)
	step := waiter.need.operation + "\n" + strings.Join(named, " ")
	denied := failure.New(failure.KindInsufficientScope, fmt.Sprintf(
		"server %q requires additional scopes%s", m.rules.server, scopeSuffix(named)), nil)
	if m.consent != nil && !waiter.need.background && covers(m.consent.scopes, named) {
		m.join(waiter, m.consent)
		return nil
	}
	maps.DeleteFunc(m.stepUps, func(_ string, at time.Time) bool { return now.Sub(at) >= stepUpMemory })
	_, isRecent := m.stepUps[step]
	requested := isRecent && !waiter.need.needsConsent
	if len(named) == 0 || m.tried(named, now) || requested || len(m.stepUps) >= maxStepUps {
		return []effect{respondFailure{waiter.asked, denied}}
	}
	wanted := flight{kind: obtain, refusal: waiter.need.refusal, scopes: union(m.token.Scopes, named), step: step, stepStarted: now}
	if !m.rules.interactive {
		return m.requestToken(waiter, wanted, now)
	}
	if !m.rules.reachable || waiter.need.background {
		denied = failure.New(failure.KindAuthorizationRequired, fmt.Sprintf(
			"server %q requires additional scopes%s; the user must authorize them", m.rules.server, scopeSuffix(named)), nil)
	}
	return m.needConsent(waiter, wanted, denied)
}

// rememberStepUp starts the stepUpMemory of a finished flight, if it was a step-up. A user may ignore a prompt for minutes,
// and should not get the next one immediately, so the time counts from now. If the issuer was down, it counts from the
// start, so that a timeout does not delay the recovery further.
func (m *machine) rememberStepUp(finished *flight, err error, now time.Time) {
	switch {
	case finished.step == "", errors.Is(err, oauthgrant.ErrNotStarted):
	case isTransient(err):
		m.stepUps[finished.step] = finished.stepStarted
	default:
		m.stepUps[finished.step] = now
	}
}

// tried reports whether an earlier step-up has already requested all the given scopes. m.stepUps cannot tell after a
// consent, because a consent changes the pool key and so starts a new actor. This record is stored with the token, and
// keeps the new actor from prompting the user again for scopes that were not granted.
func (m *machine) tried(scopes []string, now time.Time) bool {
	hasExpired := !m.token.TriedUntil.IsZero() && !now.Before(m.token.TriedUntil)
	return !hasExpired && covers(m.token.Tried, scopes)
}

// hasWithheldScopes reports whether the token lacks a scope that a step-up has requested.
func (m *machine) hasWithheldScopes() bool {
	return slices.ContainsFunc(m.token.Tried, func(scope string) bool { return !isGranted(scope, m.token.Scopes) })
}

// isGranted reports whether a requested scope is among the granted ones. Issuers often omit or rename the scopes of
// OpenID Connect. Microsoft Entra ID expands .default, changes the case of a scope, and omits its resource: it reports
// https://graph.microsoft.com/mail.read as Mail.Read.
func isGranted(scope string, granted []string) bool {
	withoutResource := scope[strings.LastIndex(scope, "/")+1:]
	if slices.Contains([]string{"offline_access", "openid", "email", "profile"}, scope) || withoutResource == ".default" {
		return true
	}
	return slices.ContainsFunc(granted, func(grantedScope string) bool {
		return strings.EqualFold(grantedScope, scope) || strings.EqualFold(grantedScope, withoutResource)
	})
}

func scopeSuffix(scopes []string) string {
	if len(scopes) == 0 {
		return ""
	}
	return ": " + strings.Join(scopes, " ")
}

// covers reports whether the first slice contains every element of the second.
func covers(granted, wanted []string) bool {
	for _, scope := range wanted {
		if !slices.Contains(granted, scope) {
			return false
		}
	}
	return true
}
