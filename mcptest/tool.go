package mcptest

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
)

// Tool is a tool of a [Server]. Raw JSON reaches the wire byte for byte.
type Tool struct {
	Name        string
	Description string
	// InputSchema is raw JSON; "" accepts any object.
	InputSchema string
	// OutputSchema is raw JSON; "" is none.
	OutputSchema string
	// Annotations is raw JSON; "" is none.
	Annotations string
	// Definition, if set, is the raw JSON that tools/list returns instead of the fields above.
	// It may be invalid.
	Definition string
	// Call runs the tool. Its context ends when the client disconnects or the server stops.
	// nil responds with the text "ok".
	Call func(ctx context.Context, call Call) Result
}

// Call is one call of a tool.
type Call struct {
	Tool      string
	Arguments json.RawMessage
	// InputResponses and RequestState hold the client's raw JSON response to [Wants]; nil in a
	// first call.
	InputResponses, RequestState json.RawMessage
	// Header is the HTTP request's header; Token is the bearer token in it.
	Header http.Header
	Token  string

	notify func(method, params string)
}

// Notify sends a notification with raw JSON params ahead of the call's response, which
// then comes as an event stream.
func (c Call) Notify(method, params string) { c.notify(method, params) }

// Result is a tool's result. The zero value is an empty content list.
type Result struct {
	raw string
}

// Text is a result of one text block.
func Text(text string) Result {
	return Raw(`{"content":[{"type":"text","text":` + jsonOf(text) + `}]}`)
}

// ToolError returns an error result with one text block.
func ToolError(text string) Result {
	return Raw(`{"content":[{"type":"text","text":` + jsonOf(text) + `}],"isError":true}`)
}

// Wants returns an interim result that requests input (2026-07-28, Multi Round-Trip
// Requests). The arguments are the raw inputRequests object and requestState; either may be
// empty.
func Wants(requests, state string) Result {
	text := `{"resultType":"input_required"`
	if requests != "" {
		text += `,"inputRequests":` + requests
	}
	if state != "" {
		text += `,"requestState":` + state
	}
	return Raw(text + "}")
}

// Raw returns a result from raw JSON. A server of revision 2026-07-28 adds resultType to an object that lacks
// it.
func Raw(result string) Result { return Result{raw: result} }

func (r Result) json() string {
	return cmp.Or(r.raw, `{"content":[]}`)
}

// definition returns the tool's entry in tools/list.
func (t Tool) definition() string {
	if t.Definition != "" {
		return t.Definition
	}
	text := `{"name":` + jsonOf(t.Name)
	if t.Description != "" {
		text += `,"description":` + jsonOf(t.Description)
	}
	text += `,"inputSchema":` + t.schema()
	if t.OutputSchema != "" {
		text += `,"outputSchema":` + t.OutputSchema
	}
	if t.Annotations != "" {
		text += `,"annotations":` + t.Annotations
	}
	return text + `}`
}

func (t Tool) schema() string {
	return cmp.Or(t.InputSchema, `{"type":"object"}`)
}
