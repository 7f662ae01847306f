package eval

import (
	"encoding/json"

	"github.com/psych-systems/psych-go/internal/base/omit"
	"github.com/psych-systems/psych-go/internal/core/mcpresult"
	"github.com/psych-systems/psych-go/messages"
)

// withoutOmitted filters a fake's result as a connection would filter a server's. It writes the result as MCP would send it,
// with each image or file as an embedded resource.
func withoutOmitted(result *messages.ToolResult, expressions []string) *messages.ToolResult {
	filter, _ := omit.Compile(expressions) // the Spec's validation has compiled them
	if filter == nil || result == nil {
		return result
	}
	type object = map[string]any
	blocks := []object{}
	if len(result.GetParts()) == 0 {
		blocks = append(blocks, object{"type": "text", "text": result.GetText()})
	}
	for _, part := range result.GetParts() {
		if len(part.GetData()) == 0 {
			blocks = append(blocks, object{"type": "text", "text": part.GetText()})
			continue
		}
		resource := object{"uri": part.GetName(), "mimeType": part.GetMediaType(), "blob": part.GetData()}
		blocks = append(blocks, object{"type": "resource", "resource": resource})
	}
	sent := object{"content": blocks, "isError": result.GetIsError()}
	if len(result.GetStructured()) > 0 {
		sent["structuredContent"] = json.RawMessage(result.GetStructured())
	}
	raw, _ := json.Marshal(sent)      // the structured value comes from json.Marshal too
	fields, _ := mcpresult.Split(raw) // it is an object
	filtered, withheld := fields.Omit(filter)
	rendered := filtered.Render()
	rendered.TextWithheld = withheld
	return rendered
}
