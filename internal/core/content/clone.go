package content

import (
	"slices"

	"github.com/psych-systems/psych-go/model"
)

// CloneMessages returns a copy of messages whose parts and tool calls can be changed in place. Binary data stays shared.
func CloneMessages(messages []model.Message) []model.Message {
	messages = slices.Clone(messages)
	for i := range messages {
		messages[i].Parts = slices.Clone(messages[i].Parts)
		messages[i].ToolCalls = slices.Clone(messages[i].ToolCalls)
	}
	return messages
}
