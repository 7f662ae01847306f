package tokenrefresh

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/actors/supervision"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/messages"
)

// State is the status of a grant.
type State int

// The states of a grant; see the package's documentation.
const (
	None State = iota
	Acquiring
	Valid
	Refreshing
	BackingOff
	NeedsAuthorization
)

func (s State) String() string {
	return [...]string{"none", "acquiring", "valid", "refreshing", "backing-off", "needs-authorization"}[s]
}

const (
	maxWaiting = 4096
	// maxStepUps limits how many step-ups the actor remembers. A step-up is a request for more scopes, made because the
	// server rejected an operation with insufficient_scope. At the limit the actor makes no more of them, so a server
	// that keeps naming new scopes cannot cause endless token requests.
	maxStepUps = 256
)

// The HTTP statuses that demand a token (RFC 6750 section 3.1).
const (
	unauthorized = 401
	forbidden    = 403
)

// machine is the grant's state machine. It does no I/O: it takes messages and returns effects.
type machine struct {
	rules rules
	state State
	// token is the current token. Its Version is 0 if there is none.
	token Token
	// renewed is the version of the token that was obtained to replace one that the server rejected, or 0. If the
	// server rejects this version too, refreshing again is pointless; see [machine.rejectedAgain]. reloaded is true if
	// that token came from reloading the store, which is tried only once.
	renewed  uint64
	reloaded bool
	// unrenewable is the version of a token whose last refresh failed without ending the grant, or 0.
	unrenewable uint64
	// flight is the running token operation that needs no user interaction, and consent is the one that waits for the
	// user. Either may be nil. They are separate fields because a user may take minutes to consent to more scopes, and
	// the current token must still be refreshed in the meantime.
	flight, consent *flight
	// flights numbers the flights. The result of one that is no longer active is discarded.
	flights uint64
	waiting []waiter
	// failures determines the length of the next backoff. It counts the token operations that have failed in a row,
	// including those whose token the server rejected immediately.
	failures int
	// stepUps holds the pairs of operation and scope set for which more scopes were requested.
	stepUps map[string]bool
	// why is the error that led to the current state, or nil.
	why error
	// loaded is true once the grant has been read from the token store. Before that, the store may hold a usable token,
	// so the machine must not request a new one or prompt the user.
	loaded bool
	// moved is true if the grant has a new pool key.
	moved bool
}

// rules holds a grant's fixed settings.
type rules struct {
	server                 string
	interactive, reachable bool
	scopes                 func(challenge []string) []string
	accepted, used         func(version uint64) bool
}

// tokenRequest is the content of a NeedToken request.
type tokenRequest struct {
	have       uint64
	refusal    Refusal
	operation  string
	background bool
	// needsConsent means that a refresh has already failed to help, perhaps in another actor.
	needsConsent bool
	// afterFailure marks a user's explicit login, which prompts them only after a failed refresh; see [machine.logInAgain].
	afterFailure bool
}

// waiter is a request and the number of the flight that it waits for.
type waiter struct {
	asked  supervision.Asked
	need   tokenRequest
	flight uint64
}

func newMachine(r rules) *machine { return &machine{rules: r, stepUps: map[string]bool{}} }

// onStart loads the stored token.
func (m *machine) onStart() []effect { return m.beginFlight(nil, flight{kind: restore}) }

// onNeed responds with a newer token, or queues the request for one.
func (m *machine) onNeed(asked supervision.Asked, wanted tokenRequest, now time.Time) []effect {
	one := waiter{asked: asked, need: wanted}
	switch {
	case m.moved:
		return []effect{respondFailure{asked, messages.ErrStaleKey}}
	case !wanted.afterFailure && m.hasOtherToken(wanted, now):
		return []effect{respondReady{asked, m.token.Version}}
	case len(m.waiting) >= maxWaiting:
		return []effect{respondFailure{asked, failure.New(failure.KindBusy,
			fmt.Sprintf("%d requests are already waiting for a token for server %q", len(m.waiting), m.rules.server), nil)}}
	case wanted.afterFailure:
		return m.logInAgain(one)
	case m.flight != nil:
		m.join(one, m.flight)
		return nil
	}
	return m.acquire(one)
}

func (m *machine) join(one waiter, on *flight) {
	on.awaited = true
	one.flight = on.number
	m.waiting = append(m.waiting, one)
}

// hasOtherToken reports whether the current token is unexpired and differs from the caller's.
func (m *machine) hasOtherToken(wanted tokenRequest, now time.Time) bool {
	return m.token.Version != 0 && m.token.Version != wanted.have && !m.expired(now)
}

func (m *machine) expired(now time.Time) bool {
	return !m.token.Expires.IsZero() && !now.Before(m.token.Expires)
}

// acquire starts the flight that a request needs, or fails the request.
func (m *machine) acquire(one waiter) []effect {
	refusal := one.need.refusal
	switch {
	case m.state == BackingOff:
		return []effect{respondFailure{one.asked, m.why}}
	case m.token.Version == 0 && !m.loaded:
		return m.beginFlight(&one, flight{kind: restore})
	case m.token.Version == 0:
		return m.obtainNew(one, nil)
	case refusal.Status == forbidden:
		return m.stepUp(one)
	case one.need.needsConsent && m.rules.interactive:
		return m.obtainNew(one, m.token.Scopes)
	case refusal.Status == unauthorized && m.renewed == m.token.Version && !m.rules.accepted(m.token.Version):
		return m.rejectedAgain(one)
	case m.token.Renewable:
		return m.beginFlight(&one, flight{kind: renew, have: m.token.Version, refusal: refusal, scopes: m.token.Scopes})
	default:
		m.why = failure.New(failure.KindAuthorizationRequired, fmt.Sprintf(
			"the token for server %q has expired and there is no refresh token; the user must authorize again", m.rules.server), nil)
		return m.obtainNew(one, m.token.Scopes)
	}
}

// obtainNew gets a token without refreshing an existing one.
func (m *machine) obtainNew(one waiter, scopes []string) []effect {
	wanted := flight{kind: obtain, refusal: one.need.refusal, scopes: union(scopes, m.rules.scopes(one.need.refusal.Challenge))}
	if m.rules.interactive {
		return m.needConsent(one, wanted, m.authorizationRequired())
	}
	return m.beginFlight(&one, wanted)
}

// needConsent starts or joins the consent flow. If the user cannot be prompted, it fails the request with the
// given error.
func (m *machine) needConsent(one waiter, wanted flight, why error) []effect {
	switch {
	case !m.rules.reachable || one.need.background:
		if m.token.Version == 0 {
			m.state = NeedsAuthorization
		}
		return []effect{respondFailure{one.asked, why}}
	case m.consent != nil:
		m.join(one, m.consent)
		return nil
	default:
		wanted.kind = requestConsent
		m.why = why
		return m.beginFlight(&one, wanted)
	}
}

// logInAgain handles a user who wants to log in although they have a grant. It prompts them if the grant cannot be
// refreshed. For example, the token endpoint may respond to its refresh token with an HTML error page. That may be an
// outage, so no call prompts the user. But it may also be permanent, and then only a new consent helps.
//
// An unexpired token may have been rejected on another connection, of which this actor knows nothing. So unless a
// refresh has already failed here, logInAgain tries one. The request then returns with need.have set.
func (m *machine) logInAgain(one waiter) []effect {
	canPrompt := m.rules.interactive && m.rules.reachable
	triedRefresh := one.need.have != 0
	switch {
	case !canPrompt:
	case m.cannotRenew():
		return m.replaceConsent(one)
	case m.flight != nil:
		if m.flight.kind == renew {
			one.need.have = m.flight.have
		}
		m.join(one, m.flight)
		return nil
	case triedRefresh && m.token.Version == 0: // the refresh has ended the grant
		return m.obtainNew(one, nil)
	case !triedRefresh && m.state == Valid && m.token.Renewable:
		one.need.have = m.token.Version
		return m.beginFlight(&one, flight{kind: renew, have: m.token.Version, scopes: m.token.Scopes})
	}
	return []effect{respondFailure{one.asked, failure.New(failure.KindMcpServerUnreachable,
		fmt.Sprintf("a new login at server %q would not help", m.rules.server), nil)}}
}

// replaceConsent starts or joins the consent flow for a grant that cannot be refreshed. The grant and the state stay as
// they are until the user has consented, so refreshes continue if the user does not.
func (m *machine) replaceConsent(one waiter) []effect {
	if m.consent != nil {
		m.join(one, m.consent)
		return nil
	}
	effects := m.beginFlight(&one, flight{kind: requestConsent, scopes: m.token.Scopes})
	if m.flight == nil { // the new flight has invalidated the timer of the failed refresh's backoff
		effects = append(effects, backOff{m.flights, m.failures})
	}
	return effects
}

func (m *machine) cannotRenew() bool { return m.token.Version != 0 && m.token.Version == m.unrenewable }

// authorizationRequired returns the error that tells a caller that the user must authorize. If m.why already holds such
// an error, which may give a more specific reason, it returns that one. Otherwise it creates a general one and stores
// it in m.why.
func (m *machine) authorizationRequired() error {
	if m.why != nil && failure.KindOf(m.why) == failure.KindAuthorizationRequired {
		return m.why
	}
	m.why = failure.New(failure.KindAuthorizationRequired,
		fmt.Sprintf("server %q requires user authorization", m.rules.server), nil)
	return m.why
}

// rejectedAgain handles a request whose token the server rejected although it had just replaced another rejected token.
// A further refresh would not help.
//
// If the grant needs a user's consent, the user must authorize again. Before that, rejectedAgain reloads the grant from
// the store once, because another process may have refreshed it and thereby revoked our token. Any other grant drops
// its token and backs off.
func (m *machine) rejectedAgain(one waiter) []effect {
	if m.rules.interactive && !m.reloaded {
		return m.beginFlight(&one, flight{kind: restore, refusal: one.need.refusal})
	}
	message := fmt.Sprintf("server %q rejects the tokens that %s issues for it", m.rules.server, m.token.Issuer)
	if m.rules.interactive {
		m.why = failure.New(failure.KindAuthorizationRequired, message+"; the user must authorize again", nil)
		return m.obtainNew(one, m.token.Scopes)
	}
	m.token = Token{}
	m.renewed = 0
	return append(m.becomeBackingOff(failure.New(failure.KindMcpServerUnreachable, message, nil)), respondFailure{one.asked, m.why})
}

// stepUp handles a request that the server rejected for insufficient scope (RFC 6750 section 3.1). It requests a token
// with the current scopes plus those that the server's challenge names. If those have been requested before, or the
// challenge names none, it fails the request instead.
func (m *machine) stepUp(one waiter) []effect {
	named := m.rules.scopes(one.need.refusal.Challenge)
	step := one.need.operation + "\n" + strings.Join(named, " ")
	denied := failure.New(failure.KindInsufficientScope, fmt.Sprintf(
		"server %q requires additional scopes%s", m.rules.server, scopeSuffix(named)), nil)
	if m.consent != nil && !one.need.background && covers(m.consent.scopes, named) {
		m.join(one, m.consent)
		return nil
	}
	requested := m.stepUps[step] && !one.need.needsConsent
	if len(named) == 0 || m.tried(named) || requested || len(m.stepUps) >= maxStepUps {
		return []effect{respondFailure{one.asked, denied}}
	}
	wanted := flight{kind: obtain, refusal: one.need.refusal, scopes: union(m.token.Scopes, named)}
	if m.rules.interactive {
		if m.rules.reachable && !one.need.background {
			m.stepUps[step] = true
		} else {
			denied = failure.New(failure.KindAuthorizationRequired, fmt.Sprintf(
				"server %q requires additional scopes%s; the user must authorize them", m.rules.server, scopeSuffix(named)), nil)
		}
		return m.needConsent(one, wanted, denied)
	}
	m.stepUps[step] = true
	return m.beginFlight(&one, wanted)
}

// tried reports whether an earlier step-up has already requested all the given scopes. m.stepUps cannot tell after a
// consent, because a consent changes the pool key and so starts a new actor. This record is stored with the token, and
// keeps the new actor from prompting the user again for scopes that were not granted.
func (m *machine) tried(scopes []string) bool { return covers(m.token.Tried, scopes) }

func scopeSuffix(scopes []string) string {
	if len(scopes) == 0 {
		return ""
	}
	return ": " + strings.Join(scopes, " ")
}

// covers reports whether the first slice contains every element of the second.
func covers(all, some []string) bool {
	for _, one := range some {
		if !slices.Contains(all, one) {
			return false
		}
	}
	return true
}

func union(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

func (m *machine) onOverdue(asked supervision.Asked) []effect {
	at := slices.IndexFunc(m.waiting, func(one waiter) bool { return one.asked == asked })
	if at < 0 {
		return nil
	}
	m.waiting = slices.Delete(m.waiting, at, at+1)
	why := m.why
	if why == nil {
		why = failure.New(failure.KindDeadlineExceeded,
			fmt.Sprintf("timed out waiting for a token for server %q", m.rules.server), nil)
	}
	return []effect{respondFailure{asked, why}}
}

func (m *machine) status() *messages.GrantStatus {
	status := &messages.GrantStatus{State: m.state.String(), Issuer: m.token.Issuer, Scopes: m.token.Scopes}
	if !m.token.Expires.IsZero() {
		status.ValidUntilUnixMs = m.token.Expires.UnixMilli()
	}
	if m.why != nil {
		status.Why = m.why.Error()
	}
	return status
}
