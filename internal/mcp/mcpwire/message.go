package mcpwire

import (
	"bytes"
	"context"
	"strconv"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/messages"
)

// Message is a request or notification to send. The [Exchanger] assigns a request's ID.
type Message struct {
	// Method is the JSON-RPC method.
	Method string
	// Params is the raw params object, or nil. A tool call's params are encoded from Call instead.
	Params []byte
	Call   callParams
	// Name is the value of the Mcp-Name header (2026-07-28): a tool name, resource URI or task ID.
	Name string
	// Headers are the Mcp-Param headers of a tool call, which repeat some of its arguments (2026-07-28); see
	// [paramTable].
	Headers []headerField
	// Credential is the name of the credential to send, or "".
	Credential string
	// Version is the value of the MCP-Protocol-Version header for a message that is sent during negotiation, or "" to
	// omit the header. After negotiation, the agreed revision is sent instead.
	Version string
}

// encode returns the message as JSON-RPC 2.0. An id of 0 makes it a notification.
func (m *Message) encode(id int64) []byte {
	const frame = len(`{"jsonrpc":"2.0","id":-9223372036854775808,"method":"","params":}`)
	return m.append(make([]byte, 0, frame+len(m.Method)+len(m.Params)+m.Call.size(m.Name)), id)
}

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

// callParams holds the params of a tool call, except the tool's name, which is in Message.Name. They are kept as
// separate fields and encoded straight into the outgoing message, because encoding them into Message.Params first cost
// 4% of a call's allocations.
type callParams struct {
	// meta is a JSON object with the _meta members that the session sends with every call. call supplies the members
	// that differ between calls; see [callParams.ownMeta]. Either may be nil.
	meta []byte
	call *messages.CallTool
	// metadata is the JSON object for the _meta member psych/metadata, or nil. Only tools/call has it.
	metadata []byte
	// arguments is a JSON object, or nil if the message is not a tool call.
	arguments []byte
	// bare is true for a request such as resources/read, whose params are the members of arguments themselves:
	// {"uri":…} instead of {"name":…,"arguments":{…}}. arguments must then have no whitespace outside its braces.
	bare bool
	// answer is the input that the server requested in the previous round, or nil.
	answer *messages.InputResponse
	// sendBy is the deadline for sending the call, in Unix milliseconds, or 0 for none. After it, the caller's lease on
	// its Run may have expired.
	sendBy int64
	// fence is checked immediately before the call is written. It may be nil.
	fence toolcall.Fence
	// checkClass is [Session.checkClass], or nil if the message is not a tool call. A transport that replaces its session
	// must call it before each attempt.
	checkClass func(ctx context.Context, m *Message, label string) *Fault
	// asTask asks the server to run the call as a task that the client polls (revision 2025-11-25).
	asTask bool
	// held is the background request that receives the elicitation requests which arrive on this call's response
	// stream. It is nil if the call is not held open; see [heldCall].
	held *heldCall
	// session is the earlier session in which the request's task was created, or nil. A server may show a task only to
	// the session that created it. So the request is sent in that session first, and in the current session only if the
	// server rejects it there.
	session *negotiated
	// recorder receives the JSON-RPC ID of each attempt and the protocol revision, so that a trace can show them. It is
	// nil if the call is not traced.
	recorder *toolcall.Recorder
	revision string
}

// nextID returns a new JSON-RPC ID for one attempt at sending m, and records it for the call's trace, if any.
func (w *wire) nextID(m *Message) int64 {
	id := w.ids.Add(1)
	m.Call.recorder.Record(id, m.Call.revision)
	return id
}

// size estimates the length in bytes of the encoded params for a call of the given tool, so that the buffer can be
// allocated once. It returns 0 if the message is not a tool call.
func (c *callParams) size(tool string) int {
	if c.arguments == nil {
		return 0
	}
	size := len(`{"_meta":,"name":"","arguments":}`) + len(c.meta) + len(tool) + len(c.arguments)
	for name, value := range c.ownMeta {
		size += len(`"":"",`) + len(name) + len(value)
	}
	if len(c.metadata) > 0 {
		size += len(`"":,`) + len(metaRunMetadata) + len(c.metadata)
	}
	if c.answer != nil {
		size += len(`,"inputResponses":,"requestState":`) + len(c.answer.GetResponses()) + len(c.answer.GetRequestState())
	}
	return size
}

// ownMeta yields the names and values of the _meta members that differ between calls, omitting empty ones: the progress
// token, the trace context (SEP-414), and psych/callId, by which a tool can recognize a repeated call.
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

// metaRunMetadata is the _meta member that holds the entries of the Run's metadata which the Spec sends to the server.
const metaRunMetadata = "psych/metadata"

// appendMeta appends the call's _meta member and a comma to b. It appends nothing if _meta would be empty.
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
	if len(c.metadata) > 0 {
		b = rawjson.AppendMember(b, metaRunMetadata, c.metadata)
	}
	if len(b) == start+len(opening) {
		return b[:start]
	}
	return append(b, `},`...)
}

// append appends the JSON params object for a call of the given tool to b. If the call answers a request for input, the
// params include the server's requestState, byte for byte.
func (c *callParams) append(b []byte, tool string) []byte {
	b = c.appendMeta(append(b, '{'))
	if c.bare {
		b = bytes.TrimSuffix(append(b, c.arguments[1:len(c.arguments)-1]...), []byte(","))
	} else {
		b = rawjson.AppendQuoted(append(b, `"name":`...), tool)
		b = append(append(b, `,"arguments":`...), c.arguments...)
	}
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
