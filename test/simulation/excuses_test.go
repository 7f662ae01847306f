package simulation

import (
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// finding holds what an excuse may look at. Only the user and the server are always set.
type finding struct {
	user     *user
	server   *server
	process  *process
	request  *request
	grant    *grant
	exchange *exchange
	list     *messages.Snapshot
	// err is the error with which the request has failed.
	err error
}

func (f finding) grants() []*grant { return f.server.issuer.grantsOf(f.user, f.server) }

// rejections returns the server's HTTP errors for the user since the request was sent.
func (f finding) rejections() []rejection { return f.server.rejectionsSince(f.user, f.request.sentAt) }

// hasNewCredential reports whether the user has got a new key or a new login, of which the request's process may have learnt
// after the request was sent.
func (f finding) hasNewCredential() bool {
	since := f.request.sentAt.Add(-f.server.maxDelay() - consentCacheTime)
	isNewLogin := func(g *grant) bool { return g.key == nil && g.issuedAt.After(since) }
	return f.user.key.createdAt.After(since) || slices.ContainsFunc(f.grants(), isNewLogin)
}

type excuse struct {
	name    string
	applies func(f finding) bool
}

// violateUnlessExcused reports a finding. The caller holds the lock.
func (w *world) violateUnlessExcused(broken invariant, f finding, format string, args ...any) {
	if w.countsExcusable {
		w.count("times " + string(broken))
		return
	}
	for _, candidate := range excuses[broken] {
		if candidate.applies(f) {
			w.noteExcuse(candidate.name)
			return
		}
	}
	w.violate(broken, format, args...)
}

// These faults cost a request in flight its response, so its outcome is unknown.
var lostResponseExcuses = []excuse{
	{"short deadline", func(f finding) bool { return f.request.timeout == shortDeadline }},
	// The erasure closes the tenant's connections, and denies its requests.
	erasedTenant,
	{"server fails", hasAnyOf(slowServer, hangingServer, serverErrors, serverDown, lostResponse, repeatNeedsLogin)},
	{"connection ends", hasAnyOf(poolPanics, connectionPanics, disconnections, reconnections, restarts)},
	{"cancellation", hasAnyOf(cancellations)},
	// The HTTP+SSE transport sends all responses on one stream.
	{"stream ends", func(f finding) bool {
		return f.server.revision == revisionSSE && (f.server.endsStreams || f.server.hasAny(cutStreams, lostSessions, oddLostSessions))
	}},
	// A write has started, and the server has rejected a later round.
	{"rejected round", func(f finding) bool {
		return slices.ContainsFunc(f.rejections(), func(r rejection) bool {
			return r.message.Params.Arguments.ID == f.request.id && r.message.Params.RequestState != ""
		})
	}},
	// A write has started, and a later round cannot be sent with the same credential.
	{"credential ends between rounds", func(f finding) bool {
		if f.request.tool != toolTransfer || f.request.executions == 0 {
			return false
		}
		return f.hasNewCredential() || f.server.hasAny(revocations, rejectedClients) || f.server.hasAny(delayingFaults...)
	}},
	// The request has waited so long for a token or a connection that its deadline passed while it was in flight.
	{"sent too late", func(f finding) bool {
		return time.Until(f.request.deadline) < time.Millisecond && f.server.hasAny(delayingFaults...)
	}},
}

var (
	tokenFaults = []fault{slowIssuer, issuerDown, lostTokenResponse, absentUser}
	storeFaults = []fault{storeErrors, storeDown, lostStoreResponse, secretsDown}
	childFaults = []fault{catalogPanics, tokenRefreshPanics, stoppedCatalog, stoppedTokenRefresh}
	// delayingFaults can keep a request from being sent.
	delayingFaults = slices.Concat(tokenFaults, storeFaults, childFaults, []fault{fullPool})
)

// These faults fail a request before it is sent.
var unsentExcuses = []excuse{
	{"withdrawal", func(f finding) bool {
		return !f.request.withdrawnAt.IsZero() && f.request.executions == 0 && failure.KindOf(f.err) == failure.KindCancelled
	}},
	{"child actor fails", hasAnyOf(childFaults...)},
	{"no token in time", hasAnyOf(tokenFaults...)},
	{"final outage of the issuer", func(f finding) bool { return f.server.issuer.finalOutage != nil }},
	{"store fails", hasAnyOf(storeFaults...)},
	{"full pool", hasAnyOf(fullPool)},
	{"rejected client", func(f finding) bool {
		return f.user.clientWasRejected && (f.server.grantType == spec.GrantClientCredentials || f.server.grantType == spec.GrantJWTBearer)
	}},
	// A request gets one attempt to replace a lost session. It fails with its 404 if its credential ends just then, or if the
	// new session is lost too.
	{"session cannot be replaced", func(f finding) bool {
		rejections := f.rejections()
		first := slices.IndexFunc(rejections, func(r rejection) bool { return r.status == http.StatusNotFound })
		if first < 0 {
			return false
		}
		return f.hasNewCredential() || slices.ContainsFunc(rejections[first:], func(r rejection) bool {
			return r.status == http.StatusUnauthorized || r.sessionID != rejections[first].sessionID
		})
	}},
	// An error with status 200 does not prove that a call was not executed, so only a listing is repeated in a new session.
	{"call meets odd lost session", func(f finding) bool {
		return f.server.has[oddLostSessions] && slices.ContainsFunc(f.rejections(), func(r rejection) bool {
			return r.status == http.StatusNotFound && r.message.Params.Arguments.ID == f.request.id
		})
	}},
	// Two processes prompt the user for a login, and then both for more scopes. Each login changes the pool key, and a request
	// follows only messages.MaxRekeys such changes.
	{"too many logins", func(f finding) bool {
		firstAttempt := f.request.deadline.Add(-f.request.timeout)
		logins := 0
		for _, g := range f.grants() {
			if g.key == nil && g.issuedAt.After(firstAttempt) {
				logins++
			}
		}
		return errors.Is(f.err, messages.ErrStaleKey) && logins > messages.MaxRekeys
	}},
	// If the server rejects a new token, another refresh would not help, so the connection backs off.
	{"backoff after a rejected new token", func(f finding) bool {
		return slices.ContainsFunc(f.grants(), func(g *grant) bool { return g.newTokenExpired })
	}},
}

var (
	erasedTenant = excuse{"erasure", func(f finding) bool { return f.user.isBeingErased }}
	// The issuer has rotated the refresh token, and the runtime has only the old one.
	lostRotation = excuse{"lost token response", func(f finding) bool { return f.grant.responseWasLost }}
	// The store stayed down for longer than the runtime tries to store a new token.
	unstoredToken = excuse{"token cannot be stored", func(f finding) bool { return f.grant.tokenWriteFailed }}
)

var excuses = map[invariant][]excuse{
	outcomeUnknown:     lostResponseExcuses,
	needlessFailure:    slices.Concat(lostResponseExcuses, unsentExcuses),
	refreshTokenReused: {lostRotation},
	needlessLogin: {
		erasedTenant,
		{"revocation", func(f finding) bool { return f.grant.wasRevoked }},
		{"disconnection", func(f finding) bool { return f.grant.wasDisconnected || f.user.disconnecting[f.server] > 0 }},
		lostRotation,
		unstoredToken,
		// The user logged in at two processes concurrently, and the later grant replaced the earlier one in the store. An idle
		// connection has since refreshed the earlier grant, so that looks like the one in use. The later grant has been lost.
		{"lost token response of a later login", func(f finding) bool {
			return slices.ContainsFunc(f.grants(), func(later *grant) bool {
				return later.issuedAt.After(f.grant.issuedAt) && later.responseWasLost && later.endedBy != ""
			})
		}},
		// A known gap: the server has rejected a token before the process that requested it has seen it work. That process
		// cannot tell this from a server that rejects all of the grant's tokens.
		{"rejected new token", func(f finding) bool { return f.grant.newTokenExpired }},
		// A known gap: a claim for a refresh stays in the store, because the response to its write was lost or its release
		// failed. It looks like the claim of a process that died during a refresh, so no other owner uses the refresh token.
		{"claim stays in the store", func(f finding) bool { return f.grant.claimWriteFailed }},
	},
	disconnectedGrantUsed: {
		// A call has started, and another process disconnects its grant. Its later rounds are sent without a look at the store,
		// because an abandoned write would be unknown.
		{"call has started", func(f finding) bool {
			isLaterRound := f.exchange != nil && f.exchange.message.Params.RequestState != ""
			isOtherProcess := f.grant.disconnectedAt[f.process].IsZero()
			return isLaterRound && isOtherProcess
		}},
	},
	changeMissed: {
		// A lost token response ends the grant only at its next refresh, which may follow the recovery. Until the user logs
		// in again, no stream can open, and the cached list is served for its TTL.
		{"grant ends after the faults", func(f finding) bool { return f.grant != nil && f.grant.responseWasLost && f.grant.endedBy != "" }},
	},
	toolSkipped: {
		// A list is used for five seconds if its pages cannot be fetched again for a comparison, or have changed during
		// three slow fetches in a row. No other list here has that TTL.
		{"comparison fails", func(f finding) bool {
			isListing := func(r rejection) bool { return r.message.Method == "tools/list" }
			canFail := f.server.hasAny(slowServer, hangingServer, lostResponse) || slices.ContainsFunc(f.server.rejectionsSince(f.user, time.Time{}), isListing)
			return canFail && f.list.GetTtlMs() == 5000
		}},
		// Even a fast server can change its list during all three fetches.
		{"list keeps changing", func(f finding) bool {
			fetchedAt := time.UnixMilli(f.list.GetFetchedUnixMs())
			changes := 0
			for _, at := range f.server.changedAt {
				if at.Sub(fetchedAt).Abs() < 500*time.Millisecond {
					changes++
				}
			}
			return changes >= 3 && f.list.GetTtlMs() == 5000
		}},
	},
	enabledToolsMissing: {
		// The list is no longer held after a tool's calls once three of them have seemed to change nothing.
		{"tool seems quiet", func(f finding) bool {
			const firstCalls = 3
			return f.server.unannounced[tenantInProcess{f.user.Tenant, f.process}] > firstCalls
		}},
	},
}

func hasAnyOf(wanted ...fault) func(finding) bool {
	return func(f finding) bool { return f.server.hasAny(wanted...) }
}

// expiredBetweenRounds is an excuse in the simulation of a cluster. A write has started in its first round, and that
// round's token has expired before the next one. The runtime does not wait for a new token within a call, so the outcome
// is unknown.
func expiredBetweenRounds(call *scriptedCall) bool {
	if call.token == nil || call.isComplete {
		return false
	}
	// The runtime may count the token's lifetime from the start of its request, which is slightly before the issuer does.
	const issuerLatency = 100 * time.Millisecond
	return call.token.expiresAt.Before(call.finishedAt.Add(issuerLatency))
}

// cancelledByStop is the other excuse in the simulation of a cluster. Stop immediately cancels a read, a call that needed
// approval and a write that is older than five seconds. It lets any other write finish, unless that reaches this age.
func cancelledByStop(call *scriptedCall) bool {
	const grace = 5 * time.Second
	isOld := call.finishedAt.Sub(call.startedAt) >= grace
	return call.run.Cancelled != nil && (call.tool == toolRead || call.wasApproved || isOld)
}
