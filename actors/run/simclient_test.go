package run

import (
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// checkLoginIsPossible checks that a Run does not wait for a login to a server whose grant has no user.
func (r *simRun) checkLoginIsPossible(wait journal.Suspended) {
	if isOwnLogin(&wait) && r.hasClientGrant(wait.Server) {
		violate("a run waits for a login that no user can give", "%s %s", r.id, wait.Server)
	}
}

// mayEndByServer reports whether a server's failure may end a durable Run. That is so for a rejected client. The calls of
// an optional server are not retried either, so its tool may be withheld, and the model's further calls then end the Run.
func (r *simRun) mayEndByServer(end journal.RunFinished) bool {
	isRejectedClient := strings.Contains(end.Error.Message, rejectionText)
	if isRejectedClient && end.ServerRejected {
		return true
	}
	return slices.ContainsFunc(r.state.WarningDetails, func(one model.Warning) bool {
		isCause := one.Code == model.WarningCode(warning.ToolWithheld) && strings.HasPrefix(end.Error.Message, one.Subject+" ")
		alias, _, _ := strings.Cut(one.Subject, "__")
		isOptional := slices.ContainsFunc(r.definition.MCPServers, func(s spec.Server) bool { return s.Name == alias && s.Optional })
		return isCause && (isRejectedClient || isOptional)
	})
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
