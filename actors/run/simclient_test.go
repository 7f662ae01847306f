package run

import (
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/journal"
)

// checkLoginIsPossible checks that a Run does not wait for a login to a server whose grant has no user.
func (r *simRun) checkLoginIsPossible(wait journal.Suspended) {
	if isOwnLogin(&wait) && r.hasClientGrant(wait.Server) {
		violate("a run waits for a login that no user can give", "%s %s", r.id, wait.Server)
	}
}

// checkRetryOfClient checks that a Run waits for the repair of a client only after a user's decision, or for a task. The
// decision may be about a call of a sub-agent.
func (r *simRun) checkRetryOfClient(retry journal.RetryScheduled) {
	if !strings.Contains(retry.Because, rejectionText) {
		return
	}
	hasReason := func(call journal.Call) bool {
		return call.Task != nil || call.Delegated() || r.truth(call.CallID).wasDecided
	}
	if !slices.ContainsFunc(r.state.All(), hasReason) {
		violate("a rejected client is retried for a call without a decision", "%s", r.id)
	}
}
