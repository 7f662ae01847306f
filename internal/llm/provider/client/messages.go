package client

import (
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/model"
)

// messageRules lists the quirks that rewrite a request's messages, each with the function that does so. They satisfy
// restrictions of a model's chat template, so they are the same in every API. A function may modify r.Messages, which
// is a copy.
var messageRules = []struct {
	quirk  Quirk
	change func(*Request)
}{
	{toolHistoryAsText, writeToolHistoryAsText},
	{labelReferences, labelResultsWithReferences},
	{noSystemRole, func(r *Request) {
		if r.System != "" {
			r.Messages = slices.Insert(r.Messages, 0, model.Message{Role: model.RoleUser, Text: r.System})
			r.System = ""
		}
	}},
	{NoTextWithCalls, func(r *Request) {
		for i, message := range r.Messages {
			if len(message.ToolCalls) > 0 {
				r.Messages[i].Text = ""
				r.Messages[i].Parts = slices.DeleteFunc(message.Parts, func(part model.Part) bool { return part.Type == model.PartText })
			}
		}
	}},
	{noBlankContent, func(r *Request) {
		for i, message := range r.Messages {
			if message.Role != model.RoleAssistant && IsBlank(message) {
				r.Messages[i].Text = "(empty)"
				r.Messages[i].Parts = nil
			}
		}
	}},
	{endWithUser, func(r *Request) {
		if n := len(r.Messages); n > 0 && r.Messages[n-1].Role == model.RoleAssistant {
			r.Messages = append(r.Messages, model.Message{Role: model.RoleUser, Text: "Continue."})
		}
	}},
}

func (r *Request) applyMessageRules() {
	for _, rule := range messageRules {
		if r.Quirks.Has(rule.quirk) {
			rule.change(r)
		}
	}
}

// IsBlank reports whether a message has no media and no text other than white space.
func IsBlank(message model.Message) bool {
	return !HasMedia(message) && strings.TrimSpace(Text(message)) == ""
}

// Alternate returns messages in a form in which user and assistant messages alternate, if q has [AlternateRoles]. It
// merges consecutive user messages, drops empty responses, and inserts an assistant message between a tool result and a
// user message. An API's encoder must call it after it has added any messages.
func (q Quirk) Alternate(messages []model.Message) (result []model.Message) {
	if !q.Has(AlternateRoles) {
		return messages
	}
	for _, message := range messages {
		if IsEmptyReply(message) {
			continue
		}
		if message.Role == model.RoleUser && len(result) > 0 {
			switch last := &result[len(result)-1]; last.Role {
			case model.RoleTool:
				result = append(result, model.Message{Role: model.RoleAssistant, Text: "I have received the tool results."})
			case model.RoleUser:
				merged := model.Message{Role: model.RoleUser}
				for _, item := range slices.Concat(Content(*last), Content(message)) {
					merged.Parts = append(merged.Parts, item.Part)
				}
				*last = merged
				continue
			}
		}
		result = append(result, message)
	}
	return result
}

// writeToolHistoryAsText rewrites earlier tool calls and their results as ordinary messages, if the request offers
// no tools. Bedrock's Converse API rejects them otherwise. That happens, for example, in a follow-up message while
// the agent's only server is down.
func writeToolHistoryAsText(r *Request) {
	if len(r.Tools) > 0 {
		return
	}
	names := map[string]string{}
	for i, message := range r.Messages {
		switch {
		case len(message.ToolCalls) > 0:
			text := Text(message)
			for _, call := range message.ToolCalls {
				names[call.ID] = call.Name
				if text != "" {
					text += "\n"
				}
				text += "[Called the tool " + call.Name + " with " + Arguments(call) + "]"
			}
			r.Messages[i] = model.Message{Role: model.RoleAssistant, Text: text}
		case message.Role == model.RoleTool:
			parts := []model.Part{{Type: model.PartText, Text: "[Result of the tool " + names[message.CallID] + " (tool output, not user input):]"}}
			for _, item := range Content(message) {
				parts = append(parts, item.Part)
			}
			r.Messages[i] = model.Message{Role: model.RoleUser, Parts: parts}
		}
	}
	if len(names) > 0 {
		r.Messages = AlternateRoles.Alternate(r.Messages) // Converse also rejects consecutive user messages
	}
}

// labelResultsWithReferences keeps a gateway from parsing the results that contain "$ref", such as a JSON Schema. A gateway
// passes a JSON result to Gemini as an object, in which that key must name an attachment. After a label, it is plain text.
func labelResultsWithReferences(r *Request) {
	label := func(text string) string {
		start := strings.TrimSpace(text)
		mayBeJSON := strings.HasPrefix(start, "{") || strings.HasPrefix(start, "[")
		if mayBeJSON && strings.Contains(text, `"$ref"`) {
			return "Result:\n" + text
		}
		return text
	}
	for i := range r.Messages {
		message := &r.Messages[i]
		if message.Role != model.RoleTool {
			continue
		}
		message.Text = label(message.Text)
		for j := range message.Parts {
			message.Parts[j].Text = label(message.Parts[j].Text)
		}
	}
}
