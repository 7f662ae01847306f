package a2aserver

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"iter"
	"strings"
	"unicode/utf8"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2acompat/a2av0"
	"github.com/a2aproject/a2a-go/v2/errordetails"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
)

// This file is the protocol's JSON-RPC binding without the HTTP part. The SDK's binding cannot be used: it responds
// to every error with status 200, sets no write deadlines, and rounds large integers in data parts.

// maxStructured limits the bytes of a request other than its files. Decoding can take many times their size.
const maxStructured = 1 << 20

// Call is a JSON-RPC request. The zero value stands for a request that could not be read.
type Call struct {
	id, params []byte
	// method has its name of A2A 1.0, even if legacy is set.
	method string
	legacy bool
}

// isVersion reports whether an A2A-Version such as "1.0.2" is a release of a protocol version such as "1.0".
func isVersion(version string, of a2a.ProtocolVersion) bool {
	return strings.HasPrefix(version+".", string(of)+".")
}

// ParseCall reads a request. version is its A2A-Version. The Call is valid for [Call.Failure] even after an error.
func ParseCall(body []byte, version string) (*Call, error) {
	c := &Call{}
	if !utf8.Valid(body) || !rawjson.Valid(body) {
		return c, errorf(a2a.ErrParseError, "the body is not valid JSON")
	}
	var envelope string
	err := rawjson.EachMember(body, func(name, value []byte) {
		switch string(name) {
		case "jsonrpc":
			envelope, _ = rawjson.String(value)
		case "id":
			if len(value) <= maxIDBytes && strings.IndexByte(`"-0123456789`, value[0]) >= 0 {
				c.id = bytes.Clone(value)
			}
		case "method":
			c.method, _ = rawjson.String(value)
		case "params":
			c.params = value
		}
	})
	switch {
	case err != nil || envelope != "2.0" || c.id == nil || c.method == "":
		return c, errorf(a2a.ErrInvalidRequest, `the body must be one JSON-RPC request, with "jsonrpc": "2.0", an id and a method`)
	// Without a version, the method's name decides: "message/send" is 0.3, and "SendMessage" is 1.0.
	case version == "" && strings.Contains(c.method, "/"), isVersion(version, a2av0.Version):
		name := c.method
		c.method = legacyMethods[name]
		c.legacy = true
		if c.method == "" {
			return c, errorf(a2a.ErrMethodNotFound, "there is no method %.80q in A2A %s", name, a2av0.Version)
		}
	case version != "" && !isVersion(version, a2a.Version):
		return c, errorf(a2a.ErrVersionNotSupported, "the agent supports only A2A %s and %s", a2a.Version, a2av0.Version)
	}
	c.params = withJSONNames(c.params)
	return c, nil
}

// Legacy reports whether the request is one of A2A 0.3. Its clients read a streaming method's error only from a stream.
func (c *Call) Legacy() bool { return c.legacy }

// Streams reports whether the response is a stream; see [Call.Stream].
func (c *Call) Streams() bool {
	return c.method == "SendStreamingMessage" || c.method == "SubscribeToTask"
}

// Waits reports whether the response may wait for a Run.
func (c *Call) Waits() bool {
	field := "returnImmediately"
	immediately := "true"
	if c.legacy {
		field = "blocking"
		immediately = "false"
	}
	return c.Streams() || (c.method == "SendMessage" && string(rawjson.Member(c.params, "configuration", field)) != immediately)
}

// Invoke calls a method that does not stream, and returns the response.
func (c *Call) Invoke(ctx context.Context, h *Handler) ([]byte, error) {
	switch c.method {
	case "SendMessage":
		return invoke(ctx, c, h.SendMessage)
	case "GetTask":
		return invoke(ctx, c, h.GetTask)
	case "ListTasks":
		return invoke(ctx, c, h.ListTasks)
	case "CancelTask":
		return invoke(ctx, c, h.CancelTask)
	case "GetExtendedAgentCard":
		return invoke(ctx, c, h.GetExtendedAgentCard)
	case "CreateTaskPushNotificationConfig":
		return invoke(ctx, c, noPush[a2a.PushConfig])
	case "GetTaskPushNotificationConfig":
		return invoke(ctx, c, noPush[a2a.GetTaskPushConfigRequest])
	case "ListTaskPushNotificationConfigs":
		return invoke(ctx, c, noPush[a2a.ListTaskPushConfigRequest])
	case "DeleteTaskPushNotificationConfig":
		return invoke(ctx, c, noPush[a2a.DeleteTaskPushConfigRequest])
	default:
		return nil, errorf(a2a.ErrMethodNotFound, "there is no method %.80q", c.method)
	}
}

func invoke[Request, Result any](ctx context.Context, c *Call, method func(context.Context, *Request) (Result, error)) ([]byte, error) {
	request := new(Request)
	if err := c.decode(request); err != nil {
		return nil, err
	}
	result, err := method(ctx, request)
	if err != nil {
		return nil, err
	}
	return c.success(result)
}

// Event is one event of a stream.
type Event struct {
	// Data is a JSON-RPC response. It is valid until the next event.
	Data []byte
	// Delta is set if the event only appends to the text that the model is writing.
	Delta bool
}

// Stream calls a method that streams, and yields its events.
func (c *Call) Stream(ctx context.Context, h *Handler) iter.Seq2[Event, error] {
	if c.method == "SubscribeToTask" {
		return stream(ctx, c, h.SubscribeToTask)
	}
	return stream(ctx, c, h.SendStreamingMessage)
}

func stream[Request any](ctx context.Context, c *Call, method func(context.Context, *Request) iter.Seq2[a2a.Event, error]) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		request := new(Request)
		if err := c.decode(request); err != nil {
			yield(Event{}, err)
			return
		}
		var chunk []byte
		for event, err := range method(ctx, request) {
			var response Event
			if update, ok := event.(*a2a.TaskArtifactUpdateEvent); ok && isTextChunk(update) {
				chunk = c.appendTextChunk(chunk[:0], update)
				response = Event{Data: chunk, Delta: true}
			} else if err == nil {
				response.Data, err = c.success(a2a.StreamResponse{Event: event})
			}
			if !yield(response, err) || err != nil {
				return
			}
		}
	}
}

// decode reads the parameters and releases the request's body.
func (c *Call) decode(request any) error {
	params := c.params
	c.params = nil
	if rawjson.Absent(params) {
		return nil
	}
	contentOf := partContent
	unmarshal := json.Unmarshal
	if c.legacy {
		contentOf = legacyContent
		unmarshal = unmarshalLegacy
	}
	var data [][]byte
	structured := len(params)
	_ = rawjson.EachElement(rawjson.Member(params, "message", "parts"), func(part []byte) { // Unmarshal reports a wrong type
		file, value := contentOf(part)
		if rawjson.FirstByte(file) == '"' {
			structured -= len(file)
		}
		if len(data) < maxParts {
			data = append(data, value)
		}
	})
	if structured > maxStructured {
		return errorf(a2a.ErrInvalidParams, "params is too large: more than %d bytes, not counting files", maxStructured)
	}
	if err := unmarshal(params, request); err != nil {
		return errorf(a2a.ErrInvalidParams, "params cannot be read: %.300s", err)
	}
	switch request := request.(type) {
	case *a2a.ListTasksRequest:
		// The SDK reads an unknown state as no filter at all.
		if status := rawjson.Text(params, "status"); status != "" && status != request.Status.String() {
			return errorf(a2a.ErrInvalidParams, "status must be a state such as %s", a2a.TaskStateWorking)
		}
	case *a2a.SendMessageRequest:
		for i, part := range cmp.Or(request.Message, &a2a.Message{}).Parts {
			if part != nil && part.Data() != nil && i < len(data) && data[i] != nil {
				part.Content = a2a.Data{Value: json.RawMessage(data[i])} // keeps every digit
			}
		}
	}
	return nil
}

// partContent returns the encoded file and data of a part. Either may be nil.
func partContent(part []byte) (file, data []byte) {
	return rawjson.Member(part, "raw"), rawjson.Member(part, "data")
}

// success returns the response for a method's result.
func (c *Call) success(result any) (response []byte, err error) {
	if c.legacy {
		if result, err = legacyResult(result); err != nil {
			return nil, err
		}
	}
	return c.appendResponse(nil, "result", result)
}

// appendHead appends a response up to the value of its last member.
func (c *Call) appendHead(out []byte, member string) []byte {
	out = append(out, `{"jsonrpc":"2.0","id":`...)
	if c.id == nil {
		out = append(out, "null"...)
	}
	return rawjson.AppendMember(append(out, c.id...), member, nil)
}

func (c *Call) appendResponse(out []byte, member string, value any) ([]byte, error) {
	encoded, err := json.Marshal(value)
	return append(append(c.appendHead(out, member), encoded...), '}'), err
}

func isTextChunk(update *a2a.TaskArtifactUpdateEvent) bool {
	return update.Append && !update.LastChunk && update.Artifact.Parts[0].Text() != ""
}

// appendTextChunk encodes the most frequent event directly. The SDK's types would encode its text four times over.
func (c *Call) appendTextChunk(out []byte, update *a2a.TaskArtifactUpdateEvent) []byte {
	open := `{"artifactUpdate":{"append":true,"taskId":`
	part := `,"parts":[{"text":`
	end := `}]}}}}`
	if c.legacy {
		open = `{"kind":"artifact-update","append":true,"taskId":`
		part = `,"parts":[{"kind":"text","text":`
		end = `}]}}}`
	}
	out = rawjson.AppendQuoted(append(c.appendHead(out, "result"), open...), string(update.TaskID))
	out = rawjson.AppendQuoted(append(out, `,"contextId":`...), update.ContextID)
	out = rawjson.AppendQuoted(append(out, `,"artifact":{"artifactId":`...), string(update.Artifact.ID))
	out = rawjson.AppendQuoted(append(out, part...), update.Artifact.Parts[0].Text())
	return append(out, end...)
}

// codes holds the JSON-RPC codes of the protocol's errors. Those for authentication and authorization are the SDK's.
var codes = map[error]int{
	a2a.ErrParseError: -32700, a2a.ErrInvalidRequest: -32600, a2a.ErrMethodNotFound: -32601, a2a.ErrInvalidParams: -32602,
	a2a.ErrInternalError: -32603, a2a.ErrServerError: -32000, a2a.ErrTaskNotFound: -32001, a2a.ErrTaskNotCancelable: -32002,
	a2a.ErrPushNotificationNotSupported: -32003, a2a.ErrUnsupportedOperation: -32004, a2a.ErrUnsupportedContentType: -32005,
	a2a.ErrVersionNotSupported: -32009, a2a.ErrUnauthenticated: -31401, a2a.ErrUnauthorized: -31403,
}

// Failure returns the response for an error.
func (c *Call) Failure(err *a2a.Error) []byte {
	fields := map[string]any{"code": codes[err.Err], "message": err.Message}
	if !c.legacy { // the Go SDK of 0.3 cannot read a list here
		fields["data"] = []*errordetails.Typed{errordetails.NewErrorInfo(a2a.ErrorReason(err.Err), a2a.ProtocolDomain, nil)}
	}
	response, _ := c.appendResponse(nil, "error", fields) // strings and numbers
	return response
}
