package run

import (
	"slices"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// The work that a caller asked for is not always in the model's final response. This file finds it for the Run's text.

// textBesideLastCall returns the text of the response before the model's final one, if that response has calls.
func textBesideLastCall(log *journal.State) string {
	final := lastResponseAt(log.Conversation)
	if final < 0 {
		return ""
	}
	previous := lastResponseAt(log.Conversation[:final])
	if previous < 0 || len(log.Conversation[previous].ToolCalls) == 0 {
		return ""
	}
	// A Run's first response follows that of an earlier Run, which counts only if this Run retries it.
	if log.Turn <= 1 && slices.ContainsFunc(log.Conversation[previous:final], isFromUser) {
		return ""
	}
	return log.Conversation[previous].Text
}

// lastResponseAt returns the index of the model's last response, or -1.
func lastResponseAt(conversation []model.Message) int {
	for i, message := range slices.Backward(conversation) {
		if message.Role == model.RoleAssistant {
			return i
		}
	}
	return -1
}

func isFromUser(message model.Message) bool { return message.Role == model.RoleUser }
