package offer

import (
	"encoding/json"

	"github.com/psych-systems/psych-go/narrow"
	"github.com/psych-systems/psych-go/spec"
)

var taskSchema = json.RawMessage(`{"type":"object","properties":{"task":{"type":"string","minLength":1,` +
	`"description":"The complete task. The agent sees nothing else of this conversation."}},"required":["task"],"additionalProperties":false}`)

// AgentTools returns the tools through which a model calls a Spec's sub-agents. They count as read-only, because each
// call that a sub-agent makes is checked on its own.
func AgentTools(definition spec.Spec) (tools []HostTool) {
	for _, agent := range definition.Agents {
		tools = append(tools, HostTool{Name: agent.Name, Description: agent.Description, InputSchema: taskSchema, Class: narrow.ReadOnly})
	}
	return tools
}
