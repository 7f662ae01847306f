package endpoint

import (
	"fmt"

	"github.com/psych-systems/psych-go/model"
)

// TakenIDs returns the call IDs in a conversation. A new call must not reuse one, or its
// result would be attributed to the earlier call.
func TakenIDs(request model.Request) map[string]bool {
	taken := map[string]bool{}
	for _, message := range request.Messages {
		for _, call := range message.ToolCalls {
			taken[call.ID] = true
		}
	}
	return taken
}

// GiveIDs generates an ID for each call whose ID is missing or already used.
func GiveIDs(calls []model.ToolCall, taken map[string]bool) {
	fresh := len(taken)
	for i := range calls {
		for calls[i].ID == "" || taken[calls[i].ID] {
			fresh++
			calls[i].ID = fmt.Sprintf("call_%d", fresh)
		}
		taken[calls[i].ID] = true
	}
}
