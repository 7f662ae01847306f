package offer

import (
	"encoding/json"

	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/narrow"
	"github.com/psych-systems/psych-go/spec"
)

var taskSchema = json.RawMessage(toolcall.AgentSchema)

var askUser = HostTool{
	Name: spec.AskUser, Class: narrow.ReadOnly,
	Description: "Ask the user a question and wait for the answer. Use it only if you cannot continue without the answer.",
	InputSchema: json.RawMessage(`{"type":"object","properties":{"question":{"type":"string","minLength":1,"maxLength":4000},` +
		`"options":{"type":"array","maxItems":20,"uniqueItems":true,"items":{"type":"string","minLength":1,"maxLength":200},` +
		`"description":"If given, the user chooses one of these."}},"required":["question"],"additionalProperties":false}`),
}

// AgentTools returns the tools through which a model calls a Spec's sub-agents, and ask_user. They count as read-only,
// because each call that a sub-agent makes is checked on its own.
func AgentTools(definition spec.Spec) (tools []HostTool) {
	for _, agent := range definition.Agents {
		tools = append(tools, HostTool{Name: agent.Name, Description: agent.Description, InputSchema: taskSchema, Class: narrow.ReadOnly})
	}
	if definition.AskUser {
		tools = append(tools, askUser)
	}
	return tools
}
