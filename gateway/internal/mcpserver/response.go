package mcpserver

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/core/mcpresult"
)

const (
	// writeTimeout limits each write. The time between writes is not limited.
	writeTimeout = 30 * time.Second
	// maxPooled is the size of the largest buffer that is reused.
	maxPooled = 1 << 20

	keepAliveComment = ": keep-alive\n\n"
)

var buffers = sync.Pool{New: func() any { return new([]byte) }}

// Response is the response to one HTTP request. It is plain JSON unless [Response.Send] or [Response.KeepAlive] turns it
// into an event stream. It is safe for concurrent use, and ignores write errors: they also end
// the request's context.
type Response struct {
	w                http.ResponseWriter
	stateless, batch bool

	mu                 sync.Mutex
	streaming, written bool
	// pending holds the responses of a batch until Close.
	pending [][]byte
	// keepAlive is the timer of [Response.StartKeepAlive], or nil once it is stopped.
	keepAlive *time.Timer
}

// NewResponse returns the response to r. It lifts the server's write timeout, which a call may outlast.
func NewResponse(w http.ResponseWriter, r *http.Request, batch bool) *Response {
	response := &Response{w: w, stateless: IsStateless(r), batch: batch}
	response.setDeadline(time.Time{})
	return response
}

// Result responds to a request with a valid JSON object. It changes only what the client's
// revision requires.
func (r *Response) Result(id, result []byte) {
	buffer := buffers.Get().(*[]byte)
	out := append(append(append((*buffer)[:0], `{"jsonrpc":"2.0","id":`...), id...), `,"result":`...)
	if r.stateless {
		out = appendWithType(out, result)
	} else {
		out = append(out, withObjectContent(result)...)
	}
	out = append(out, '}')
	r.respond(http.StatusOK, out)
	*buffer = out
	if cap(out) <= maxPooled {
		buffers.Put(buffer)
	}
}

// appendWithType appends a result with the resultType that 2026-07-28 requires.
func appendWithType(out, result []byte) []byte {
	complete := []byte(`"complete"`)
	member := rawjson.Member(result, "resultType")
	switch kind, _ := rawjson.String(member); {
	case kind == "complete", kind == "input_required":
		return append(out, result...)
	case member == nil:
		out = append(out, bytes.TrimSpace(result[:bytes.LastIndexByte(result, '}')])...)
		return append(rawjson.AppendMember(out, "resultType", complete), '}')
	default:
		return append(out, WithMember(result, "resultType", complete)...)
	}
}

// withObjectContent moves structuredContent that is not a JSON object into a text block, because clients older
// than 2026-07-28 would reject the result. It adds no block if the value adds nothing to the content.
func withObjectContent(result []byte) []byte {
	fields, _ := mcpresult.Split(result)
	if fields.Structured == nil || fields.Structured[0] == '{' {
		return result
	}
	result = WithMember(result, "structuredContent", nil)
	if !fields.StructuredAdds() {
		return result
	}
	blocks := []byte{'['}
	_ = rawjson.EachElement(fields.Content, func(block []byte) { // the content may be absent
		blocks = append(append(blocks, block...), ',')
	})
	blocks = append(blocks, Object{"type": "text", "text": string(fields.Structured)}.Encode()...)
	return WithMember(result, "content", append(blocks, ']'))
}

// Fail responds with an error. id is nil if the error concerns the whole HTTP request.
func (r *Response) Fail(id []byte, err error) {
	failed, ok := errors.AsType[*Error](err)
	if !ok {
		failed = &Error{Code: CodeInternal, Message: err.Error()}
	}
	status := http.StatusOK
	switch code := failed.Code; {
	case failed.Status != 0:
		status = failed.Status
	case id == nil, code == CodeHeaderMismatch, code == CodeUnsupportedVersion, r.stateless && (code == CodeInvalidParams || code == CodeMissingCapability):
		status = http.StatusBadRequest
	case r.stateless && code == CodeMethodNotFound:
		status = http.StatusNotFound
	}
	r.respond(status, Object{"jsonrpc": "2.0", "id": json.RawMessage(id), "error": failed}.Encode())
}

// Send sends a request to the client, or a notification if id is nil.
func (r *Response) Send(id []byte, method string, params []byte) {
	message := Object{"jsonrpc": "2.0", "method": method, "params": json.RawMessage(params)}
	if id != nil {
		message["id"] = json.RawMessage(id)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.event(message.Encode())
}

// KeepAlive writes a comment to the event stream, which clients ignore.
func (r *Response) KeepAlive() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.writeToStream(keepAliveComment)
}

// StartKeepAlive sends the comment of [Response.KeepAlive] after each interval, so that a proxy does not close a slow
// request as idle. A response that is ready within the first interval stays plain JSON. The caller must not set headers
// afterwards, and must call [Response.StopKeepAlive] before its handler returns.
func (r *Response) StartKeepAlive(interval time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.keepAlive = time.AfterFunc(interval, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.keepAlive == nil || r.written {
			return
		}
		r.writeToStream(keepAliveComment)
		r.keepAlive.Reset(interval)
	})
}

// StopKeepAlive ends what [Response.StartKeepAlive] has started. No comment is written after it returns.
func (r *Response) StopKeepAlive() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.keepAlive.Stop()
	r.keepAlive = nil
}

// Close completes the response. hadRequests indicates that the client sent at least one request.
func (r *Response) Close(hadRequests bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.setDeadline(time.Now().Add(writeTimeout))
	switch {
	case r.streaming, r.written:
	case len(r.pending) > 0:
		r.write(http.StatusOK, fmt.Appendf(nil, "[%s]", bytes.Join(r.pending, []byte{','})))
	case hadRequests: // a cancelled request gets no response
		r.startStream()
	default:
		r.w.WriteHeader(http.StatusAccepted)
	}
}

func (r *Response) respond(status int, message []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.streaming:
		r.event(message)
	case r.batch:
		r.pending = append(r.pending, bytes.Clone(message))
	default:
		r.write(status, message)
	}
}

func (r *Response) write(status int, body []byte) {
	r.written = true
	r.setDeadline(time.Now().Add(writeTimeout))
	r.w.Header().Set("Content-Type", "application/json")
	r.w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	r.w.WriteHeader(status)
	_, _ = r.w.Write(body)
}

func (r *Response) startStream() {
	r.streaming = true
	r.w.Header().Set("Content-Type", "text/event-stream")
	r.w.Header().Set("Cache-Control", "no-store, no-transform")
	r.w.Header().Set("X-Accel-Buffering", "no")
	for _, message := range r.pending {
		r.event(message)
	}
}

// event writes a message, which it may modify, to the stream.
func (r *Response) event(message []byte) {
	for i, c := range message {
		if c == '\n' || c == '\r' { // in valid JSON these occur only between tokens
			message[i] = ' '
		}
	}
	r.writeToStream("event: message\ndata: %s\n\n", message)
}

// writeToStream starts the event stream if necessary, and sends formatted text to the client immediately.
func (r *Response) writeToStream(format string, args ...any) {
	if !r.streaming {
		r.startStream()
	}
	r.setDeadline(time.Now().Add(writeTimeout))
	fmt.Fprintf(r.w, format, args...)
	_ = http.NewResponseController(r.w).Flush()
	r.setDeadline(time.Time{})
}

func (r *Response) setDeadline(at time.Time) {
	_ = http.NewResponseController(r.w).SetWriteDeadline(at) // not every writer has one
}
