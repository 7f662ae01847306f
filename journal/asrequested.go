package journal

import "github.com/psych-systems/psych-go/internal/core/toolkind"

// wentAsRequested reports whether the calls, which have all finished, did just what the model requested. The outcome "ok" does
// not show that: an approver may have edited a call, a user may have answered no, and a program may have caught a denial.
// A sub-agent's call is "ok" whatever its own calls did, so it never counts.
func wentAsRequested(calls []Call) bool {
	for i := range calls {
		call := &calls[i]
		if call.Started == nil || call.Finished == nil || call.Finished.Outcome != OutcomeOK {
			return false
		}
		if call.Edit != nil || call.Started.Child != "" || call.hasAskedUser() || !wentAsRequested(call.Nested) {
			return false
		}
	}
	return true
}

// hasAskedUser reports whether a started call got an answer to a question, or a decision about a login. The result of a client's
// function is recorded like an answer, but is none.
func (c *Call) hasAskedUser() bool {
	if c.Decision == nil || c.Decision.Reason == ReasonApproval {
		return false
	}
	return toolkind.OfInput(c.Started.Server, c.Started.Name) != toolkind.Client
}
