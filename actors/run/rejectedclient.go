package run

import (
	"fmt"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/base/modeltext"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// An issuer may reject a grant that has no user, as when a client secret has expired. The pool reports that as it reports a
// missing login, but no login could end a wait for it. So the Run treats it like a rejected API key: the call fails, a
// required server fails the Run, and an optional one is skipped.
//
// Failing would lose a user's approval or answer, or the result of a task that is already running. For such a call, the Run
// waits for the repair as it waits during an outage, until its deadline.

// isRejectedClient reports whether the Run would wait for a login because of err, although the server's grant is
// client_credentials or jwt_bearer. A server on demand has its own rules; see package ondemand.
func (w *waiter) isRejectedClient(server *spec.Server, err error) bool {
	if server == nil || server.OAuth == nil || server.OnDemand || !w.needsConsent(err) {
		return false
	}
	hasUser := server.UsesLogin() || server.OAuth.Grant == spec.GrantTokenExchange
	return !hasUser
}

// rejectedClientError converts an error for which [waiter.isRejectedClient] is true. If mayRetry is set, the result is an
// outage of the server.
func rejectedClientError(server *spec.Server, err error, mayRetry bool) error {
	message := fmt.Sprintf("cannot get a token for the server %q: %v", server.Name, err)
	return failure.New(failure.KindMcpServerUnreachable, message, modeltext.Quoting(err, backoff.Hint{Rejected: !mayRetry}))
}

// awaitsRepair reports whether an unfinished call has an approval, an answer or a task that its failure would lose.
func awaitsRepair(logged *journal.Call) bool {
	if logged == nil || logged.Finished != nil {
		return false
	}
	isAnswered := logged.Decision != nil && logged.Decision.Reason == journal.ReasonInput
	return hasApproval(logged) || isAnswered || logged.Task != nil
}

// finishRejectedListing ends the listing of the Spec's server at index, whose client the issuer has rejected with err.
func (t *turnRunner) finishRejectedListing(index int, err error, now time.Time) {
	server := &t.spec.MCPServers[index]
	isAwaited := slices.ContainsFunc(t.log.All(), func(logged journal.Call) bool {
		// A required server's failure ends the Run, and so would also lose the calls of its other servers.
		isAffected := !server.Optional || isForServer(logged, server.Name)
		return isAffected && awaitsRepair(&logged)
	})
	mayRetry := isAwaited && !t.wrapsUp() && !t.mustSettleNow()
	err = rejectedClientError(server, err, mayRetry)
	if cause := serverOutage(server, err); cause != nil {
		t.listings.postpone(index)
		t.waits.scheduleRetry(*cause, now)
	} else {
		t.listings.finish(index, nil, err)
	}
	t.finishResolving()
}
