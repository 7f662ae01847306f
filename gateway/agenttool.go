package gateway

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/psych-systems/psych-go/gateway/internal/mcpserver"
	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/core/waitkind"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/journal"
)

// agentSchema describes agentArguments.
const agentSchema = `{"type":"object","properties":{` +
	`"input":{"type":"string","description":"The task or message for the agent."},` +
	`"conversation":{"type":"string","description":"The conversation from an earlier result, to continue it. Omit it to start a new one."},` +
	`"run_id":{"type":"string","description":"The unfinished run from an earlier result, to get its result. ` +
	`input is then the answer to its question, or empty."}` +
	`},"required":["input"],"additionalProperties":false}`

type agentArguments struct {
	Input        string `json:"input"`
	Conversation string `json:"conversation"`
	RunID        string `json:"run_id"`
}

func parseAgentArguments(raw []byte) (arguments agentArguments, err error) {
	decoder := json.NewDecoder(bytes.NewReader(raw))
	decoder.DisallowUnknownFields()
	if raw != nil && decoder.Decode(&arguments) != nil {
		return arguments, agentrun.Invalid("the arguments are the strings input, conversation and run_id")
	}
	if arguments.RunID == "" && strings.TrimSpace(arguments.Input) == "" {
		return arguments, agentrun.Invalid("input is missing: set it to the task for the agent")
	}
	return arguments, nil
}

// listAgent lists the agent's tool, which has the name of the Spec.
func (v *clientRequest) listAgent() []byte {
	tool := mcpserver.Object{
		"name":        v.name,
		"inputSchema": json.RawMessage(agentSchema),
		"description": "Gives a task to the agent " + v.name + ", which works on it with its own tools, and returns the agent's response.",
	}
	if description := v.version.Description(); description != "" {
		tool["description"] = description
	}
	// Before 2026-07-28, structured content must be an object.
	if schema := []byte(v.version.Spec().OutputSchema); len(schema) > 0 && (v.stateless || string(rawjson.Member(schema, "type")) == `"object"`) {
		tool["outputSchema"] = json.RawMessage(schema)
	}
	result := v.newResult()
	result["tools"] = []mcpserver.Object{tool}
	return result.Encode()
}

// agentResult describes a Run in any state. Its first text block is the response, or the reason why there is none.
// The second has any notices and tells a model how to continue, and _meta tells a program. The blocks of files follow.
func agentResult(run *agentrun.Snapshot, files []mcp.Content, problem error) []byte {
	meta := mcpserver.Object{"psych/run": run.RunID, "psych/conversation": run.ConversationID(), "psych/status": run.Standing.Status}
	codes := warning.Codes(run.WarningDetails)
	if codes != nil {
		meta["psych/warning_codes"] = codes
	}
	result := mcpserver.Object{"_meta": meta, "isError": true}
	text := fmt.Sprintf("Run %s has not finished yet.", run.RunID)
	next := fmt.Sprintf("To get its result, call this tool with run_id %q and an empty input.", run.RunID)
	if run.Finished != nil {
		next = fmt.Sprintf("To continue this conversation, call this tool with conversation %q.", run.ConversationID())
	}
	end := run.Finished
	waits := run.LinkedWaits()
	switch {
	case end != nil && end.Error != nil:
		text = fmt.Sprintf("Run %s did not complete (%s): %s", run.RunID, end.State, end.Error.Message)
		if end.Text != "" {
			text += "\n\n" + end.Text
		}
	case end != nil && run.Refusal != "":
		text = strings.TrimSpace("The model refused the task: " + run.Refusal + "\n" + end.Text)
	case end != nil:
		text = run.WholeText()
		result["isError"] = end.State != journal.StateCompleted
		if len(end.Output) > 0 {
			text = string(end.Output)
			result["structuredContent"] = json.RawMessage(end.Output)
		}
	case len(waits) > 0:
		text = describeWaits(run, waits)
		meta["psych/waits"] = waits
	}
	if problem != nil {
		text = problem.Error() + "\n" + text
	}
	next = strings.Join(append(warning.Notices(codes), next), "\n")
	result["content"] = append([]mcp.Content{&mcp.TextContent{Text: text}, &mcp.TextContent{Text: next}}, files...)
	return result.Encode()
}

func describeWaits(run *agentrun.Snapshot, waits []agentrun.Wait) string {
	var paragraphs []string
	for i, wait := range waits {
		var remedy string
		switch {
		case wait.Kind == waitkind.Authorization:
			remedy = "The run continues after the consent."
		case wait.Input == nil:
			remedy = fmt.Sprintf("An approver decides in the console, or with POST /v1/runs/%s/approve or /deny.", run.RunID)
		case i == firstQuestion(waits):
			remedy = fmt.Sprintf("To answer, call this tool with run_id %q and the answer as input, or use POST /v1/runs/%[1]s/answer.", run.RunID)
		default:
			remedy = "Answer the earlier question first."
		}
		paragraphs = append(paragraphs, fmt.Sprintf("Run %s waits for %s.\n%s\n%s", run.RunID, wait.Reason, wait.Describe(), remedy))
	}
	return strings.Join(paragraphs, "\n\n")
}

// firstQuestion returns the index of the wait that a call's input answers, or -1.
func firstQuestion(waits []agentrun.Wait) int {
	return slices.IndexFunc(waits, func(wait agentrun.Wait) bool { return wait.Input != nil })
}
