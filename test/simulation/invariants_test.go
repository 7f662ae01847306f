package simulation

import (
	"encoding/json"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// An invariant is named by the finding that breaks it. Unless excuses_test.go lists it, it has no exception.
type invariant string

const (
	foreignCredential invariant = "a call carried another Scope's credential"
	foreignCookie     invariant = "a request carried another Scope's cookie"
	foreignSession    invariant = "a session was used by another Scope or Run"
	foreignList       invariant = "a list belongs to another Scope"
	foreignResult     invariant = "a call got another result than its own"
	misdirectedToken  invariant = "a token was sent to another server"

	rotatedKeyUsed        invariant = "a rotated key was used"
	disconnectedGrantUsed invariant = "a disconnected grant was used"
	erasedTenantActive    invariant = "a credential of an erased tenant was used"
	erasedTenantStored    invariant = "the token store has a record of an erased tenant"
	refreshTokenReused    invariant = "a refresh token was used twice"
	tokenStorm            invariant = "the runtimes do not back off while the issuer is down"
	impossibleLogin       invariant = "a user must log in for a grant that has no user"
	needlessLogin         invariant = "a user must log in although their grant works"

	responseMissing   invariant = "a request got no response"
	secondResponse    invariant = "a request got a second response"
	executedTooOften  invariant = "a call was executed too often"
	executionHidden   invariant = "an executed write was reported as not executed"
	withdrawnCallSent invariant = "a call was sent after it had been withdrawn"
	outcomeUnknown    invariant = "an outcome is unknown without a fault"
	needlessFailure   invariant = "a request failed without a fault"

	wrongRevision       invariant = "a list names another revision than its server speaks"
	freshListOutdated   invariant = "a fresh list is older than its request"
	notificationIgnored invariant = "a list is older than a delivered notification"
	enabledToolsMissing invariant = "a list is older than the call that preceded it"
	changeMissed        invariant = "a change of the tools is missed after the faults"
	emptyListKept       invariant = "an empty list is cached for too long"
	toolSkipped         invariant = "a list lacks a tool that every version has"
	unknownToolKept     invariant = "a list is older than an error that contradicts it"

	actorPanics      invariant = "an actor panicked by itself"
	noRecovery       invariant = "a Scope does not recover"
	connectionLeaks  invariant = "an unused connection stays open"
	streamLeaks      invariant = "a stream outlives its connection"
	runtimeStaysOpen invariant = "a runtime does not close"
	socketLeaks      invariant = "a closed runtime keeps network connections"
)

// isMinor reports whether a finding errs on the safe side; see package findings.
func (i invariant) isMinor() bool {
	return i == outcomeUnknown || i == needlessFailure || i == needlessLogin
}

// consentCacheTime is how long a process may use its copy of a grant for reads, without comparing it with the store.
const consentCacheTime = 2 * time.Second

// The callers of the checks in this file hold the lock.

// checkCredential checks a request that carries a key or a token.
func (s *server) checkCredential(x *exchange) {
	if caller := x.message.Params.Arguments.User; caller != "" && caller != x.owner.String() {
		s.violate(foreignCredential, "%s, which %s has made", x, caller)
	}
	if cookie, err := x.request.Cookie("owner"); err == nil && cookie.Value != x.owner.String() {
		s.violate(foreignCookie, "%s has the cookie of %s", x, cookie.Value)
	}
	s.checkNotErased(x.owner, x.String())
	if x.key != nil {
		if rotatedAt := x.key.rotatedAt; !rotatedAt.IsZero() && time.Since(rotatedAt) > s.maxDelay() {
			s.violate(rotatedKeyUsed, "%s, after %s", x, time.Since(rotatedAt))
		}
		return
	}
	g := x.token.grant
	if g.server != s {
		s.violate(misdirectedToken, "%s has a token for %s", x, g.server)
	}
	found := finding{user: x.owner, server: s, process: x.from, grant: g, exchange: x}
	// Only the start of a write waits for the store. Its later rounds belong to a call that was already in flight.
	isLaterRound := x.message.Params.RequestState != ""
	switch {
	case x.message.Method == "tools/list", x.message.Params.Name == toolRead, isLaterRound:
		s.checkNotDisconnected(found, x.String(), consentCacheTime)
	case x.message.Method == "tools/call":
		s.checkNotDisconnected(found, x.String(), 0)
	}
}

func (s *server) checkSession(x *exchange) {
	if x.session.owner != x.owner {
		s.violate(foreignSession, "%s, which %s has opened", x, x.session.owner)
	}
	if x.message.Method != "tools/call" {
		return
	}
	name := x.message.Params.Arguments.Session
	if x.session.privateTo != "" && x.session.privateTo != name {
		s.violate(foreignSession, "%s, which belongs to %s", x, x.session.privateTo)
	}
	x.session.privateTo = name
}

// checkNotDisconnected checks a use of a grant. lag is how long a process may take to notice another one's disconnection.
func (w *world) checkNotDisconnected(found finding, use string, lag time.Duration) {
	for by, at := range found.grant.disconnectedAt {
		limit := w.maxDelay()
		if by != found.process {
			limit += lag
		}
		if time.Since(at) > limit {
			w.violateUnlessExcused(disconnectedGrantUsed, found, "%s for %s, %s after %s disconnected it", found.grant, use, time.Since(at), by)
		}
	}
}

func (w *world) checkNotErased(u *user, use string) {
	if !u.erasedAt.IsZero() && time.Since(u.erasedAt) > w.maxDelay() {
		w.violate(erasedTenantActive, "%s, %s after the erasure", use, time.Since(u.erasedAt))
	}
}

// establishedGrant returns the login that a user had at the given time. It returns nil if they had none that the runtime has
// used, or if they have logged in so recently that a process may not know of it.
func (w *world) establishedGrant(u *user, s *server, at time.Time) (latest *grant) {
	// After simultaneous logins in two processes, the store may have either grant. It is the one that stays in use.
	var usedAt time.Time
	for _, g := range w.issuer.grantsOf(u, s) {
		if at.Sub(g.issuedAt) < w.maxDelay()+consentCacheTime {
			return nil
		}
		if g.key == nil && g.usedAt.After(usedAt) {
			latest = g
			usedAt = g.usedAt
		}
	}
	return latest
}

// checkIsNeeded checks that a user is asked to log in only for a first grant or an additional scope.
func (l *login) checkIsNeeded() {
	if l.server.grantType != spec.GrantAuthorizationCode {
		l.violate(impossibleLogin, "%s", l.server)
	}
	g := l.establishedGrant(l.user, l.server, time.Now())
	if g == nil {
		return
	}
	isStepUp := slices.ContainsFunc(l.scopes, func(scope string) bool { return !slices.Contains(g.scopes, scope) })
	if !isStepUp {
		l.violateUnlessExcused(needlessLogin, finding{user: l.user, server: l.server, grant: g}, "%s has %s, ended by %q", l.user, g, g.endedBy)
	}
}

// checkExecution checks a call that the server has just started to execute.
func (w *world) checkExecution(call *request) {
	limit := 1
	if call.isRepeatable() {
		limit = 2
	}
	if call.executions > limit {
		w.violate(executedTooOften, "%s", call.id)
	}
	if call.seemsUnexecuted {
		w.violate(executionHidden, "%s runs after its response", call.id)
	}
	// An actor that panics may lose the withdrawal.
	isWithdrawn := !call.withdrawnAt.IsZero() && time.Since(call.withdrawnAt) > w.maxDelay()
	if isWithdrawn && !w.hasAny(poolPanics, connectionPanics) {
		w.violate(withdrawnCallSent, "%s, after %s", call.id, time.Since(call.withdrawnAt))
	}
}

// checkOutcome compares the response to a call with what the server did. err is the response's error.
func (c *caller) checkOutcome(call *request, done *messages.CallDone, err error) {
	if err == nil {
		c.count("successful calls")
		if !call.isComplete || done.GetResult().GetText() != call.resultText() {
			c.violate(foreignResult, "%s: %v", call.id, done)
		}
		return
	}
	if failure.KindOf(err) == failure.KindOutcomeUnknown {
		c.count("unknown outcomes")
		return
	}
	// After any other failure, a Run either sends the call again or tells the model that it may do so.
	call.seemsUnexecuted = call.tool != toolRead
	if call.seemsUnexecuted && call.executions > 0 {
		c.violate(executionHidden, "%s: %v", call.id, err)
	}
}

// checkFailure checks that a fault explains the failure of a request.
func (c *caller) checkFailure(r *request, err error) {
	found := finding{user: c.user, server: c.server, request: r, err: err}
	switch failure.KindOf(err) {
	case failure.KindOutcomeUnknown:
		c.violateUnlessExcused(outcomeUnknown, found, "%s: %v", r.id, err)
		return
	case failure.KindAuthorizationRequired:
		found.grant = c.establishedGrant(c.user, c.server, r.sentAt)
		if found.grant != nil {
			c.violateUnlessExcused(needlessLogin, found, "%s has %s: %v", r.id, found.grant, err)
		}
	}
	c.violateUnlessExcused(needlessFailure, found, "%s: %v", r.id, err)
}

// deliveryTime is how long a notification may take from the server to the catalog, if the actors are slow.
const deliveryTime = 50 * time.Millisecond

// checkList checks a list. current is the version that the server had when the list was requested.
func (c *caller) checkList(r *request, wanted listing, current int, list *messages.Snapshot) {
	c.count("successful listings")
	if len(list.GetTools()) == 0 && c.has[warmUp] {
		c.checkEmptyList(r, list)
		return
	}
	if c.has[pagedLists] {
		c.checkPages(r, list)
	}
	var label listLabel
	json.Unmarshal([]byte(list.GetTools()[0].GetDescription()), &label)
	if label.Owner != c.user.String() {
		c.violate(foreignList, "%s of %s got the list of %q", r.id, c.user, label.Owner)
	}
	if list.GetProtocolVersion() != c.server.revision { // a Run needs this to warn of a private session that cannot exist
		c.violate(wrongRevision, "%s names %q", r.id, list.GetProtocolVersion())
	}
	const outdated = "%s has v%d instead of v%d"
	if wanted.isFresh && label.Version < current {
		c.violate(freshListOutdated, outdated, r.id, label.Version, current)
	}
	if wanted.isSettled && label.Version < current {
		found := finding{user: c.user, server: c.server, grant: c.establishedGrant(c.user, c.server, r.sentAt)}
		c.violateUnlessExcused(changeMissed, found, outdated, r.id, label.Version, current)
	}
	if wanted.followsRetired != nil {
		c.checkListAfterRetired(r, wanted.followsRetired, label.Version)
	}
	// Each private session has its own stream, and the server cannot tell those of a sessionless revision apart.
	if c.server.sessionMode != spec.SessionShared {
		return
	}
	announced := c.server.announcedBefore(listener{c.process, label.Credential}, r.sentAt.Add(-deliveryTime))
	if label.Version < announced {
		c.violateUnlessExcused(notificationIgnored, finding{user: c.user, server: c.server}, outdated, r.id, label.Version, announced)
	}
	if wanted.follows != nil {
		c.checkListAfterCall(r, wanted.follows, label.Version)
	}
}

// checkListAfterCall checks that a list shows the change that the preceding call has made. A list that fails this check was
// served before the notification was sent, so the check asks whether the stream is open that will receive it.
func (c *caller) checkListAfterCall(r, call *request, version int) {
	s := c.server
	isSameConnection := proto.Equal(r.target.GetKey(), call.target.GetKey())
	if !isSameConnection || !s.hasListened(call.listener, call.sentAt.Add(-deliveryTime)) {
		return
	}
	c.count("listings after an enabling call")
	if version < call.enabledVersion {
		found := finding{user: c.user, server: s, process: c.process}
		c.violateUnlessExcused(enabledToolsMissing, found, "%s has v%d instead of v%d", r.id, version, call.enabledVersion)
		return
	}
	s.unannounced[tenantInProcess{c.user.Tenant, c.process}]--
}
