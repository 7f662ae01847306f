package run

import (
	"fmt"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/offer"
)

// checkGuards returns an error if a tool is disabled because it has failed repeatedly.
func (t *turnRunner) checkGuards(tool offer.Tool) error {
	why, withheld := t.guards.Ledger.Withheld(tool.Public)
	if !withheld {
		return nil
	}
	return failure.New(failure.KindAccessDenied, why, nil)
}

// findResult returns the tool result whose call ID is handle. The returned text may be only an excerpt.
func findResult(log *journal.State, handle string) (model.Message, error) {
	for _, message := range log.Conversation {
		if message.Role == model.RoleTool && message.CallID == handle {
			return message, nil
		}
	}
	return model.Message{}, failure.New(failure.KindInvalidArguments,
		fmt.Sprintf("this run has no result with handle %q; use the handle shown in the truncated result", handle), nil)
}
