package client

import (
	"bytes"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/llm/endpoint"
	"github.com/psych-systems/psych-go/model"
)

// Item is an element of a message's content. Call is set if the type is [model.PartToolCall].
type Item struct {
	model.Part
	Call model.ToolCall
}

// Content returns the text, media, provider state and tool calls of a message as one list, in the order in which they
// are to be sent. A message without Parts yields its Text followed by its ToolCalls.
func Content(message model.Message) (items []Item) {
	calls := message.ToolCalls
	hasContent := false
	for _, part := range message.Parts {
		switch {
		case part.Type == model.PartText && part.Text == "":
		case part.Type != model.PartToolCall:
			hasContent = hasContent || part.Type != model.PartState
			items = append(items, Item{Part: part})
		case len(calls) > 0:
			items = append(items, Item{part, calls[0]})
			calls = calls[1:]
		}
	}
	if !hasContent && message.Text != "" {
		at := 0
		for at < len(items) && items[at].Type == model.PartState {
			at++
		}
		items = slices.Insert(items, at, Item{Part: model.Part{Type: model.PartText, Text: message.Text}})
	}
	for _, call := range calls {
		items = append(items, Item{model.Part{Type: model.PartToolCall}, call})
	}
	return items
}

// IsMedia reports whether part is an image or a file.
func IsMedia(part model.Part) bool {
	return part.Type == model.PartImage || part.Type == model.PartFile
}

// HasMedia reports whether a message contains an image or a file.
func HasMedia(message model.Message) bool { return slices.ContainsFunc(message.Parts, IsMedia) }

// Text returns the text of a message, without placeholders for the media that it contains.
func Text(message model.Message) string {
	if len(message.Parts) == 0 || (message.Role == model.RoleAssistant && message.Text != "") {
		return message.Text
	}
	var texts []string
	for _, item := range Content(message) {
		if item.Type == model.PartText {
			texts = append(texts, item.Text)
		}
	}
	return strings.Join(texts, "\n")
}

// IsEmptyReply reports whether message is an assistant message without text or calls.
// Providers reject those, even if they hold reasoning.
func IsEmptyReply(message model.Message) bool {
	return message.Role == model.RoleAssistant && len(message.ToolCalls) == 0 && strings.TrimSpace(Text(message)) == "" &&
		!slices.ContainsFunc(message.Parts, isPausedPart)
}

// Arguments returns the arguments of an earlier tool call as a JSON object, even if the model wrote something else; see
// [endpoint.WriteArguments].
func Arguments(call model.ToolCall) string {
	var arguments bytes.Buffer
	_ = endpoint.WriteArguments(&arguments, call.Arguments) // encoding a string cannot fail
	return arguments.String()
}

// orderResults sorts the tool results that follow each response into the order of their calls, in place. Claude
// requires that order, and Gemini matches results to calls by position.
func orderResults(messages []model.Message) {
	for i, message := range messages {
		if len(message.ToolCalls) < 2 {
			continue
		}
		position := map[string]int{}
		for n, call := range message.ToolCalls {
			position[call.ID] = n
		}
		end := i + 1
		for end < len(messages) && messages[end].Role == model.RoleTool {
			end++
		}
		slices.SortStableFunc(messages[i+1:end], func(a, b model.Message) int { return position[a.CallID] - position[b.CallID] })
	}
}
