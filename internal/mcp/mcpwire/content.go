package mcpwire

import (
	"context"

	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/core/mcpresult"
	"github.com/psych-systems/psych-go/messages"
)

// readResult parses the JSON result of a tool call (MCP tools, "Tool Result") and renders its content for a model. If
// verbatim is set, as for a call that the gateway relays, the returned result keeps the raw bytes instead. A result
// that requests input is returned as an error; see [Session.inputError]. The values that call omits are removed first.
func (s *Session) readResult(ctx context.Context, call *messages.CallTool, raw []byte, verbatim bool) (*messages.ToolResult, error) {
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
	received := fields
	withheld := false
	if filter := filterOf(call); filter != nil {
		refund := membudget.ChargeScratch(ctx, int64(len(raw))*omitCopies)
		fields, withheld = received.Omit(filter)
		refund()
	}
	var result *messages.ToolResult
	if verbatim {
		result = fields.Verbatim()
	} else {
		result = fields.Render()
	}
	result.TextWithheld = withheld
	if result.GetIsError() && s.options.Granted {
		if challenges := received.Challenges(); len(challenges) > 0 {
			result.Login = &messages.Login{Request: &messages.NeedToken{Challenge: challenges}}
		}
	}
	return result, nil
}
