package mcptest

import (
	"encoding/json"
	"fmt"
	"regexp"
)

// toolName matches the function names that endpoints accept.
var toolName = regexp.MustCompile(`^[a-zA-Z0-9_-]{1,64}$`)

// invalid returns why a real endpoint would reject a request, or "".
func (r *ModelRequest) invalid() string {
	if r.Model == "" {
		return "you must provide a model parameter"
	}
	if len(r.Messages) == 0 {
		return "[] is too short - 'messages'"
	}
	named := make(map[string]bool)
	for i, t := range r.Tools {
		if !toolName.MatchString(t.Name) {
			return fmt.Sprintf("Invalid 'tools[%d].function.name': string does not match pattern", i)
		}
		if named[t.Name] {
			return fmt.Sprintf("Invalid 'tools[%d].function.name': tool names must be unique", i)
		}
		named[t.Name] = true
		var parameters any
		if err := json.Unmarshal(t.Parameters, &parameters); err == nil && lacksItems(parameters) {
			return fmt.Sprintf("Invalid schema for function '%s': array schema missing items", t.Name)
		}
	}
	return r.checkPairs()
}

// lacksItems reports whether a schema contains an array without an item type.
func lacksItems(schema any) bool {
	object, _ := schema.(map[string]any)
	properties, _ := object["properties"].(map[string]any)
	for _, property := range properties {
		if lacksItems(property) {
			return true
		}
	}
	return object["type"] == "array" && (object["items"] == nil || lacksItems(object["items"]))
}

// checkPairs describes a call without a result or a result without a call, or returns "".
func (r *ModelRequest) checkPairs() string {
	open := make(map[string]bool) // calls that wait for their result
	for i, m := range r.Messages {
		if m.Role == "tool" {
			if !open[m.ToolCallID] {
				return fmt.Sprintf("Invalid 'messages[%d]': a tool message must follow the tool call that it answers", i)
			}
			delete(open, m.ToolCallID)
			continue
		}
		if len(open) > 0 {
			return fmt.Sprintf("Invalid 'messages[%d]': %d tool calls before it have no result", i, len(open))
		}
		for _, c := range m.ToolCalls {
			if c.ID == "" || open[c.ID] {
				return fmt.Sprintf("Invalid 'messages[%d]': a tool call without an id of its own", i)
			}
			var arguments map[string]json.RawMessage
			if json.Unmarshal([]byte(c.Arguments), &arguments) != nil {
				return fmt.Sprintf("Invalid 'messages[%d]': the arguments of a tool call are no JSON object", i)
			}
			open[c.ID] = true
		}
	}
	if len(open) > 0 {
		return fmt.Sprintf("%d tool calls have no result", len(open))
	}
	return ""
}
