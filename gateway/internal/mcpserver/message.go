package mcpserver

import (
	"encoding/json"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
)

// JSON-RPC and MCP error codes.
const (
	CodeParse              = -32700
	CodeInvalidRequest     = -32600
	CodeMethodNotFound     = -32601
	CodeInvalidParams      = -32602
	CodeInternal           = -32603
	CodeHeaderMismatch     = -32020
	CodeMissingCapability  = -32021
	CodeUnsupportedVersion = -32022
)

// Error is a JSON-RPC error object.
type Error struct {
	Code    int64           `json:"code"`
	Message string          `json:"message"`
	Data    json.RawMessage `json:"data,omitempty"`
	// Status is the HTTP status; 0 derives it from Code.
	Status int `json:"-"`
}

func (e *Error) Error() string { return e.Message }

// Errorf returns an error with a code and a formatted message.
func Errorf(code int64, format string, args ...any) *Error {
	return &Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

func rejection(status int, message string) *Error {
	return &Error{Code: CodeInvalidRequest, Message: message, Status: status}
}

// Message is a client's request, notification or response. Its byte slices are valid JSON, or nil.
type Message struct {
	// ID is nil for a notification.
	ID []byte
	// Method is empty for a response.
	Method string
	// Result is nil in an error response.
	Params, Result []byte
	// Name, Arguments, RequestState and InputResponses are members of Params.
	Name                                    string
	Arguments, RequestState, InputResponses []byte
	// The remaining fields are members of _meta.
	ProgressToken, ClientInfo, Capabilities []byte
	Version, TraceParent, TraceState, Key   string
}

// IsRequest reports whether the client expects a response.
func (m *Message) IsRequest() bool { return m.ID != nil && m.Method != "" }

// maxBatch limits the messages of one HTTP request.
const maxBatch = 1000

// Parse reads one message or a batch. The byte slices of the returned messages alias body.
func Parse(body []byte) (parsed []Message, batch bool, err error) {
	if !utf8.Valid(body) || (!rawjson.IsObject(body) && !json.Valid(body)) {
		return nil, false, Errorf(CodeParse, "the request body is not valid JSON")
	}
	texts := [][]byte{body}
	batch = rawjson.FirstByte(body) == '['
	if batch {
		texts = nil
		err := rawjson.EachElement(body, func(text []byte) { texts = append(texts[:min(len(texts), maxBatch)], text) })
		if err != nil || len(texts) == 0 || len(texts) > maxBatch {
			return nil, false, Errorf(CodeInvalidRequest, "a batch must have 1 to %d messages", maxBatch)
		}
	}
	parsed = make([]Message, len(texts))
	for i, text := range texts {
		if problem := parsed[i].parse(text); problem != "" {
			return nil, false, Errorf(CodeInvalidRequest, "invalid JSON-RPC message: %s", problem)
		}
	}
	return parsed, batch, nil
}

func (m *Message) parse(text []byte) (problem string) {
	var version, failed []byte
	err := rawjson.EachMember(text, func(name, value []byte) {
		switch string(name) {
		case "jsonrpc":
			version = value
		case "id":
			m.ID = nonNull(value)
		case "method":
			m.Method, _ = rawjson.String(value)
		case "params":
			m.Params = nonNull(value)
		case "result":
			m.Result = value
		case "error":
			failed = value
		}
	})
	switch {
	case err != nil:
		return "it is not an object, or is nested too deeply"
	case string(version) != `"2.0"`:
		return `jsonrpc must be "2.0"`
	case m.ID != nil && !isID(m.ID):
		return "id must be a string or a number"
	case m.Method == "" && m.Result == nil && failed == nil:
		return "it has no method, result or error"
	case m.ID == nil && !strings.HasPrefix(m.Method, "notifications/"):
		return "id is missing"
	case m.Params != nil && rawjson.EachMember(m.Params, m.setParam) != nil:
		return "params must be an object"
	}
	return ""
}

func (m *Message) setParam(name, value []byte) {
	switch string(name) {
	case "name":
		m.Name, _ = rawjson.String(value)
	case "arguments":
		m.Arguments = nonNull(value)
	case "requestState":
		m.RequestState = nonNull(value)
	case "inputResponses":
		m.InputResponses = nonNull(value)
	case "_meta":
		_ = rawjson.EachMember(value, m.setMeta) // Validate reports missing members
	}
}

func (m *Message) setMeta(name, value []byte) {
	switch string(name) {
	case "progressToken":
		if isID(value) {
			m.ProgressToken = value
		}
	case "traceparent":
		m.TraceParent, _ = rawjson.String(value)
	case "psych/idempotency-key":
		m.Key, _ = rawjson.String(value)
	case "tracestate":
		m.TraceState, _ = rawjson.String(value)
	case mcp.MetaKeyProtocolVersion:
		m.Version, _ = rawjson.String(value)
	case mcp.MetaKeyClientInfo:
		m.ClientInfo = nonNull(value)
	case mcp.MetaKeyClientCapabilities:
		m.Capabilities = value
	}
}

func isID(value []byte) bool { return strings.IndexByte(`"-0123456789`, value[0]) >= 0 }

func nonNull(value []byte) []byte {
	if rawjson.Absent(value) {
		return nil
	}
	return value
}

// Object is a JSON object that the gateway builds itself, as opposed to raw JSON that it relays.
type Object map[string]any

// Encode returns the object's JSON. Its values must be encodable.
func (o Object) Encode() []byte {
	encoded, _ := json.Marshal(o)
	return encoded
}

// WithMember returns a copy of a valid object with a member replaced, or removed if value is nil.
func WithMember(object []byte, name string, value []byte) []byte {
	out := []byte{'{'}
	_ = rawjson.EachMember(object, func(member, old []byte) {
		if string(member) != name {
			out = rawjson.AppendMember(out, string(member), old)
		}
	})
	if value != nil {
		out = rawjson.AppendMember(out, name, value)
	}
	return append(out, '}')
}
