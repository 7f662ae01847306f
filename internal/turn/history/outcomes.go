package history

import (
	"strings"

	"github.com/psych-systems/psych-go/internal/base/modeltext"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// UnknownOutcomes returns the IDs of the calls that are marked as failed, but for which [hasUnknownOutcome] holds.
func (h History) UnknownOutcomes() (callIDs map[string]bool) {
	for i := range h.Messages {
		result := &h.Messages[i]
		if !result.Failed || !hasUnknownOutcome(result) {
			continue
		}
		if callIDs == nil {
			callIDs = map[string]bool{}
		}
		callIDs[result.CallID] = true
	}
	return callIDs
}

// hasUnknownOutcome reports whether a result that is marked as failed leaves open what its call has done. That includes a
// program or a sub-agent that failed after one of its own writes had an unknown outcome.
//
// A stored message has no outcome, but it lists its call's writes with theirs. A read-only call has no such entry, and
// neither has a message that was imported, that is in an evaluation's case, or whose Run was deleted. Its text is then
// compared with the constants from which the runtime builds the result of an unknown outcome.
func hasUnknownOutcome(result *model.Message) bool {
	hasOwnWrite := false
	for _, write := range result.Writes {
		switch {
		case write.Branch: // another call made it
		case write.Outcome == string(journal.OutcomeUnknown), write.Unreported:
			return true
		case write.Via == "":
			hasOwnWrite = true
		}
	}
	if hasOwnWrite {
		return false
	}
	return result.Text == journal.UnknownResult || strings.HasSuffix(result.Text, modeltext.VerifyFirst)
}
