package trust

import (
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/journal"
)

// AnswerHasQuote reports whether a call that finishes with the given outcome is one of ask_user, and its answer has passages
// that a chat client has marked as not typed by the user. Outside A2A and MCP, only such an answer is recorded as not typed.
func AnswerHasQuote(run *journal.State, callID string, outcome journal.Outcome) bool {
	call := run.Call(callID)
	if outcome != journal.OutcomeOK || call == nil || call.Started == nil || call.Decision == nil {
		return false
	}
	kind, _ := toolkind.InputKindOf(call.Started.Server, call.Started.Name, call.Started.Child)
	return kind == toolkind.AskUser && !call.Decision.Typed && !Relayed(run.Started)
}
