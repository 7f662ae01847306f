package openai

import (
	"slices"

	"github.com/psych-systems/psych-go/internal/llm/provider/client"
	"github.com/psych-systems/psych-go/model"
)

const fieldCacheControl = "cache_control"

// cachePoints returns the indexes of the messages that get a cache marker. Claude, which a gateway may serve over this
// API, caches a prompt only up to such a marker.
//
// The last user or tool message gets one, so that the next request can read this request's whole prompt from the cache.
// Claude searches only about twenty blocks back from a marker, so the message that ended the previous request gets one
// too. For the roles user, assistant, tool, tool, the result is 3 and 0. A system message in the list is also marked. A
// blank message never is.
func cachePoints(messages []model.Message) (points []int) {
	wanted := true
	for i, message := range slices.Backward(messages) {
		switch {
		case len(message.ToolCalls) == 0 && client.IsBlank(message):
			// Claude rejects a marker on blank text.
		case message.Role == roleSystem:
			points = append(points, i)
		case message.Role == model.RoleAssistant:
			wanted = true
		case wanted && len(points) < 2:
			points = append(points, i)
			wanted = false
		}
	}
	return points
}

// markedMessage encodes a system, user or tool message with a cache marker. The marker normally belongs on the last part of
// the content, so plain text becomes a list with one part.
func markedMessage(message model.Message, r client.Request) client.Object {
	if message.Role == model.RoleTool && r.Quirks.Has(markWholeResult) {
		return chatMessage(message, r.Quirks).With(fieldCacheControl, r.CacheControl)
	}
	parts, ok := chatContent(message, r.Quirks).([]client.Object)
	if !ok {
		parts = []client.Object{client.Typed("text").With("text", client.Text(message))}
	}
	parts[len(parts)-1] = parts[len(parts)-1].With(fieldCacheControl, r.CacheControl)
	return messageWith(message, parts, r.Quirks)
}
