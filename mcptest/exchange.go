package mcptest

import (
	"cmp"
	"context"
	"net/http"
	"strings"
	"sync"
)

// Exchange is a request in progress, for behaviours made with [Do].
type Exchange struct {
	Request Request

	http   *http.Request
	writer http.ResponseWriter
	server *Server
	// ordinary computes the normal response.
	ordinary func(*Exchange) reply
	// reply caches the normal response, so that a tool runs once per request.
	reply    *reply
	answered bool // a response has started, or none must be sent
	over     bool // the connection is closed, so later steps are skipped

	mu        sync.Mutex // guards writer while a tool notifies
	streaming bool       // an event stream has started
}

// reply is a normal response.
type reply struct {
	status  int // 0 is 200
	header  map[string]string
	message string // a JSON-RPC message; "" for an empty body
	// open is set if the response is a long-lived stream.
	open *stream
	// last ends the stream after its first event.
	last bool
}

// Context ends when the client disconnects or the server stops.
func (x *Exchange) Context() context.Context { return x.http.Context() }

// Writer returns the response writer. The caller must then write the response.
func (x *Exchange) Writer() http.ResponseWriter {
	x.answered = true
	return x.writer
}

// Reply returns the normal JSON-RPC reply, or "" if there is none. The first call runs the
// tool.
func (x *Exchange) Reply() string { return x.execute().message }

func (x *Exchange) execute() *reply {
	if x.reply == nil {
		x.reply = new(x.ordinary(x))
	}
	return x.reply
}

// Ordinary responds as an ordinary server does.
func (x *Exchange) Ordinary() {
	x.answered = true
	if st := x.replyStream(); st != nil {
		x.writer.WriteHeader(http.StatusAccepted)
		background(x.Context(), func() { x.answerOn(st) })
		return
	}
	r := x.execute()
	for name, value := range r.header {
		x.writer.Header().Set(name, value)
	}
	switch {
	case r.open != nil:
		x.server.watch(x, r.open, r.last)
	case r.message != "" && r.status == 0 && (x.server.eventStream || x.isStreaming()):
		x.Event(r.message)
	default:
		if r.message != "" {
			x.writer.Header().Set("Content-Type", "application/json")
		}
		x.writer.WriteHeader(max(r.status, http.StatusOK))
		_, _ = x.writer.Write([]byte(r.message))
	}
}

// Send sends one JSON-RPC message instead of the reply: as a body, as an event, or on the stream of an
// [HTTPSSE] session, depending on the server.
func (x *Exchange) Send(message string) {
	x.reply = &reply{message: message}
	x.Ordinary()
}

// Event writes an event with the given data to the response, or to the stream of an HTTPSSE session, and
// flushes it.
func (x *Exchange) Event(data string) { x.Events(event(data)) }

// Events writes raw event-stream bytes where [Exchange.Event] would.
func (x *Exchange) Events(raw string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.answered = true
	if st := x.sessionStream(); st != nil {
		st.write(raw)
		return
	}
	if !x.streaming {
		x.streaming = true
		beginEvents(x.writer)
	}
	writeFlushed(x.writer, raw)
}

func (x *Exchange) isStreaming() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.streaming
}

// fill expands $ID to the request's ID and $REPLY to the ordinary reply.
func (x *Exchange) fill(text string) string {
	if strings.Contains(text, "$REPLY") {
		text = strings.ReplaceAll(text, "$REPLY", x.Reply())
	}
	id := cmp.Or(string(x.Request.ID), "null")
	return strings.ReplaceAll(text, "$ID", id)
}

func beginEvents(w http.ResponseWriter) {
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("Cache-Control", "no-cache, no-transform")
	w.Header().Set("X-Accel-Buffering", "no")
	w.WriteHeader(http.StatusOK)
}

func writeFlushed(w http.ResponseWriter, text string) {
	_, _ = w.Write([]byte(text))
	_ = http.NewResponseController(w).Flush()
}
