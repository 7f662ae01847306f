package mcpwire

import (
	"strconv"

	"github.com/psych-systems/psych-go/egress/http1"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/messages"
)

// Message is one request or notification to send. Its id is given by the
// [Exchanger]; a notification has none.
type Message struct {
	// Method is the JSON-RPC method.
	Method string
	// Params is the raw params object; nil for none. That of a tool call is made of Call
	// as the message is written.
	Params []byte
	Call   callParams
	// Name is what the Mcp-Name header says (2026-07-28): the tool's name.
	Name string
	// Headers are the Mcp-Param headers of a tool call (2026-07-28).
	Headers []http1.Field
	// Credential is the name of the credential to send along; "" for none.
	Credential string
	// Version is what the MCP-Protocol-Version header says while none is
	// negotiated; "" for no header.
	Version string
}

// encode is the message as JSON-RPC 2.0; an id of 0 makes a notification.
func (m *Message) encode(id int64) []byte {
	const frame = len(`{"jsonrpc":"2.0","id":-9223372036854775808,"method":"","params":}`)
	return m.append(make([]byte, 0, frame+len(m.Method)+len(m.Params)+m.Call.size(m.Name)), id)
}

// append writes what encode returns.
func (m *Message) append(b []byte, id int64) []byte {
	b = append(b, `{"jsonrpc":"2.0",`...)
	if id != 0 {
		b = append(b, `"id":`...)
		b = strconv.AppendInt(b, id, 10)
		b = append(b, ',')
	}
	b = append(b, `"method":"`...)
	b = append(b, m.Method...)
	b = append(b, '"')
	switch {
	case m.Call.arguments != nil:
		b = m.Call.append(append(b, `,"params":`...), m.Name)
	case m.Params != nil:
		b = append(b, `,"params":`...)
		b = append(b, m.Params...)
	}
	return append(b, '}')
}

// callParams are the params of a tool call beside the tool's name. They are written straight
// into the message: a text of their own was 4% of what a call allocates.
type callParams struct {
	// meta is the session's _meta object, to which call adds members. Both may be nil.
	meta []byte
	call *messages.CallTool
	// arguments are a JSON object; nil says that the message is no call.
	arguments []byte
	// answer is what the server asked for in the round before; nil for nothing.
	answer *messages.InputResponse
	// sendBy is [messages.CallTool.SendByUnixMs].
	sendBy int64
	// asTask requests a 2025-11-25 task.
	asTask bool
	// held receives the questions on the response stream; nil rejects them.
	held *heldCall
	// session is tried before the current session; nil for none.
	session *agreement
}

// size is about how many bytes they take.
func (c *callParams) size(tool string) int {
	if c.arguments == nil {
		return 0
	}
	size := len(`{"_meta":,"name":"","arguments":}`) + len(c.meta) + len(tool) + len(c.arguments)
	for name, value := range c.ownMeta {
		size += len(`"":"",`) + len(name) + len(value)
	}
	if c.answer != nil {
		size += len(`,"inputResponses":,"requestState":`) + len(c.answer.GetResponses()) + len(c.answer.GetRequestState())
	}
	return size
}

// ownMeta yields the call's members of _meta: the progress token, the trace context (SEP-414), and
// the ID by which a tool can recognize a repeated call.
func (c *callParams) ownMeta(yield func(name, value string) bool) {
	progressToken := ""
	if c.call.GetRunId() != "" {
		progressToken = c.call.GetIdempotencyKey()
	}
	for _, member := range [...]struct{ name, value string }{
		{"progressToken", progressToken},
		{"tracestate", c.call.GetTraceState()},
		{"traceparent", c.call.GetTraceParent()},
		{"psych/callId", c.call.GetIdempotencyKey()},
	} {
		if member.value != "" && !yield(member.name, member.value) {
			return
		}
	}
}

// appendMeta writes _meta and a comma, unless _meta would be empty.
func (c *callParams) appendMeta(b []byte) []byte {
	const opening = `"_meta":{`
	start := len(b)
	b = append(b, opening...)
	if c.meta != nil {
		b = append(b, c.meta[1:len(c.meta)-1]...)
	}
	for name, value := range c.ownMeta {
		b = rawjson.AppendQuoted(rawjson.AppendMember(b, name, nil), value)
	}
	if len(b) == start+len(opening) {
		return b[:start]
	}
	return append(b, `},`...)
}

// append writes them. An answer's state leaves byte for byte as it came.
func (c *callParams) append(b []byte, tool string) []byte {
	b = c.appendMeta(append(b, '{'))
	b = rawjson.AppendQuoted(append(b, `"name":`...), tool)
	b = append(append(b, `,"arguments":`...), c.arguments...)
	if c.asTask {
		b = append(b, taskParam...)
	}
	if len(c.answer.GetResponses()) > 0 {
		b = append(append(b, `,"inputResponses":`...), c.answer.GetResponses()...)
	}
	if c.answer.GetHasState() {
		b = append(append(b, `,"requestState":`...), c.answer.GetRequestState()...)
	}
	return append(b, '}')
}
