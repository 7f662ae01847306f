package mcpwire

import (
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/core/mcpresult"
	"github.com/psych-systems/psych-go/messages"
)

// readResult parses the result of a call (MCP tools, "Tool Result"). If verbatim is set, the returned result
// retains the raw bytes.
func (s *Session) readResult(raw []byte, verbatim bool) (*messages.ToolResult, error) {
	fields, err := mcpresult.Split(raw)
	if err != nil {
		return nil, s.options.malformed("returned a malformed tool result", err)
	}
	switch text, ok := rawjson.String(fields.Type); {
	case rawjson.Absent(fields.Type), text == "complete":
	case text == "input_required":
		return nil, s.inputError(fields.InputRequests, fields.RequestState)
	case s.modern || !ok:
		return nil, s.options.malformed("returned an unknown result type", nil)
	}
	if verbatim {
		return fields.Verbatim(), nil
	}
	return fields.Render(), nil
}
