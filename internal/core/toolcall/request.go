package toolcall

import (
	"context"
	"sync/atomic"
)

// Request identifies a tools/call request, for the call's span.
type Request struct {
	// ID is the JSON-RPC ID, and ProtocolVersion the session's MCP revision.
	ID              int64
	ProtocolVersion string
}

// Recorder holds the latest request of a call, which has several if it is retried or the server requests
// input. It is safe for concurrent use, and a nil Recorder records nothing.
type Recorder struct{ latest atomic.Pointer[Request] }

// Record replaces the latest request.
func (r *Recorder) Record(id int64, protocolVersion string) {
	if r != nil {
		r.latest.Store(&Request{id, protocolVersion})
	}
}

// Latest returns the latest request, or nil if there was none.
func (r *Recorder) Latest() *Request { return r.latest.Load() }

type recorderKey struct{}

// WithRecorder returns a context for a call whose requests go to the returned Recorder.
func WithRecorder(ctx context.Context) (context.Context, *Recorder) {
	r := &Recorder{}
	return context.WithValue(ctx, recorderKey{}, r), r
}

// RecorderOf returns the context's Recorder, or nil.
func RecorderOf(ctx context.Context) *Recorder {
	r, _ := ctx.Value(recorderKey{}).(*Recorder)
	return r
}
