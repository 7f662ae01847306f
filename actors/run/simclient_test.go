package run

import (
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// checkLoginIsPossible checks that a Run does not wait for a login to a server whose grant has no user.
func (r *simRun) checkLoginIsPossible(wait journal.Suspended) {
	if isOwnLogin(&wait) && r.hasClientGrant(wait.Server) {
		violate("a run waits for a login that no user can give", "%s %s", r.id, wait.Server)
	}
}

// endsByRejectedClient reports whether a rejected client has failed the Run, or has failed a tool so often that the tool was
// withheld and the model's further calls of it ended the Run.
func (r *simRun) endsByRejectedClient(end journal.RunFinished) bool {
	hasWithheldTool := slices.ContainsFunc(r.state.WarningDetails, func(one model.Warning) bool { return one.Code == model.WarningCode(warning.ToolWithheld) })
	return (end.ServerRejected || hasWithheldTool) && strings.Contains(end.Error.Message, rejectionText)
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
