package mcpwire

import (
	"context"
	"io"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/base/eventstream"
)

// serve reads the session's event stream, and passes each message to the request or listener that it is for. When the
// stream ends, serve marks the session as lost, which fails the pending requests.
func (h *httpSSE) serve(events *eventstream.Reader, body io.Closer, credential string) {
	defer h.stream.finish()
	defer body.Close() //nolint:errcheck // nothing was written to it
	defer h.shared.next(nil)
	for ; ; h.shared.next(nil) {
		event, err := events.Next()
		if err != nil {
			h.failAll(h.streamEndFault(err))
			return
		}
		switch {
		case event.Oversize:
			h.deliverTooLarge(event)
		case event.Name == "endpoint" || len(event.Data) == 0:
			// Ignore empty events, and any further endpoint event: the session keeps the endpoint that it got first.
		default:
			err := decodeEvent(events.Take(), func(m *inbound) { h.handleMessage(m, credential) })
			if err != nil {
				h.Logger.Debug("skipped an event that is not a JSON-RPC message", zap.String("server", h.Server), zap.Error(err))
			}
		}
	}
}

// streamEndFault returns the fault that the pending requests get when the session's event stream ends with err.
func (h *httpSSE) streamEndFault(err error) *Fault {
	if h.stream.ctx.Err() != nil {
		return h.contextFault(context.Cause(h.stream.ctx), true)
	}
	return h.broken(err)
}

func (h *httpSSE) handleMessage(m *inbound, credential string) {
	respond := func(ctx context.Context, body []byte) *Fault {
		return h.post(ctx, &Message{Credential: credential}, body)
	}
	switch {
	case h.inbox.deliver(m, nil, respond, h.stream.redactor):
	case m.isRequest():
		h.respondByDefault(m, respond)
	case m.method != "":
		h.listener.notify(m.method, m.params)
	case m.isReply() && m.hasID():
		f := outcome{reply: &Reply{Result: m.result}}
		if m.fault != nil {
			f = outcome{fault: h.stream.rpcFault(m.fault)}
		}
		h.deliver(m, f)
	default:
		h.Logger.Debug("skipped a message without an ID", zap.String("server", h.Server))
	}
}

// deliver passes the outcome f to the pending request whose ID the message m carries. It does nothing if there is no
// such request.
func (h *httpSSE) deliver(m *inbound, f outcome) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for id, waiting := range h.pending {
		if m.respondsTo(id) {
			delete(h.pending, id)
			h.shared.next(f.reply)
			waiting <- f
			return
		}
	}
}

// deliverTooLarge fails the request whose reply was skipped because the event exceeded the size limit. Only the start
// and end of such an event are kept. If they do not contain a request's ID, the event is ignored.
func (h *httpSSE) deliverTooLarge(event eventstream.Event) {
	h.Logger.Debug("skipped a message above the size limit", zap.String("server", h.Server))
	if m := oversizedResponse(event.Data, event.End); m.hasID() {
		h.deliver(m, outcome{fault: h.tooLarge(h.responseLimit(), nil)})
	}
}

// failAll marks the session as lost, which fails every pending request.
func (h *httpSSE) failAll(loss *Fault) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.loss == nil {
		h.loss = loss
		h.markLost()
	}
}
