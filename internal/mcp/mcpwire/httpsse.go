package mcpwire

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/base/eventstream"
	"github.com/psych-systems/psych-go/internal/base/hostname"
)

// httpSSE is the HTTP+SSE transport of 2024-11-05. One event stream carries all replies, and requests are
// POSTed to the endpoint that its first event names. When the stream ends, the session is lost and pending
// requests fail.
type httpSSE struct {
	*wire
	endpoint *url.URL
	stream   *httpExchange
	agreed   atomic.Pointer[negotiated]
	lostCtx  context.Context
	markLost context.CancelFunc // cancels lostCtx
	listener notifier

	mu      sync.Mutex
	pending map[int64]chan outcome // each channel has capacity 1
	loss    *Fault                 // why the session was lost; set before lostCtx is done
}

// openHTTPSSE connects to a server with the HTTP+SSE transport. It opens the event stream at target, and waits for the
// event that names the URL for requests. ctx limits only that wait; the stream stays open afterwards.
func openHTTPSSE(ctx context.Context, options Options, target *url.URL, credential string) (*httpSSE, *Fault) {
	h := &httpSSE{wire: newWire(options, target), pending: make(map[int64]chan outcome)}
	h.lostCtx, h.markLost = context.WithCancel(context.Background())
	h.stream = h.beginStream(context.Background())
	stop := context.AfterFunc(ctx, func() { h.stream.ctx.End(context.Cause(ctx)) })
	events, body, fault := h.open(credential)
	if !stop() && fault == nil {
		_ = body.Close()
		fault = h.contextFault(context.Cause(ctx), false)
	}
	if fault != nil {
		if h.shared != nil {
			h.shared.next(nil)
		}
		h.stream.finish()
		h.close()
		return nil, fault
	}
	h.spawn(func(context.Context) { h.serve(events, body, credential) })
	return h, nil
}

func (h *httpSSE) open(credential string) (*eventstream.Reader, io.Closer, *Fault) {
	response, fault := h.stream.send(http.MethodGet, h.target, h.agreed.Load().streamHeader(""), nil, credential)
	if fault != nil {
		return nil, nil, fault
	}
	media := mediaType(response.Header.Get(fieldContentType))
	if response.StatusCode < 200 || response.StatusCode > 299 {
		return nil, nil, h.stream.redactFault(h.stream.httpFault(response, 0))
	}
	if media != mediaEventStream {
		_ = response.Body.Close()
		return nil, nil, h.stream.redactFault(h.malformed(fmt.Sprintf("responded with %q, which is not an event stream", excerpt(media)), nil))
	}
	body := h.share(h.stream.ctx, response.Body, h.stream.abortStalled)
	events := eventstream.NewReader(body, chunk, eventstream.Limits{
		Event:        h.responseLimit(),
		Changing:     h.responseLimit,
		SkipOversize: true,
	})
	if fault := h.findEndpoint(events); fault != nil {
		_ = response.Body.Close()
		return nil, nil, fault
	}
	return events, response.Body, nil
}

// findEndpoint reads the stream up to the "endpoint" event, which names the URL that requests must be POSTed to, and
// stores that URL in h.endpoint. It skips keep-alive events. It rejects an endpoint on another origin than the
// stream's, because each POST carries the credential.
func (h *httpSSE) findEndpoint(events *eventstream.Reader) *Fault {
	var event eventstream.Event
	for event.Name != "endpoint" {
		var err error
		if event, err = events.Next(); err != nil {
			return h.stream.transportFault(err)
		}
		if event.Name == "" && len(event.Data) > 0 {
			return h.malformed("opened its stream without an endpoint event", nil)
		}
	}
	if event.Oversize {
		return h.malformed("opened its stream without an endpoint event", nil)
	}
	if len(bytes.TrimSpace(event.Data)) == 0 {
		return h.malformed("sent an empty endpoint", nil)
	}
	endpoint, err := h.target.Parse(string(bytes.TrimSpace(event.Data)))
	if err != nil {
		return h.malformed("sent an endpoint that is not a URL", nil)
	}
	if endpoint.User != nil || !hostname.SameOrigin(endpoint, h.target) {
		return h.malformed("sent an endpoint on another origin, which must not receive the credential", nil)
	}
	endpoint.Fragment = ""
	h.endpoint = endpoint
	return nil
}

// Exchange sends one request and waits for its reply on the stream.
func (h *httpSSE) Exchange(ctx context.Context, m *Message) (Reply, *Fault) {
	id := h.nextID(m)
	waiting := make(chan outcome, 1)
	if loss := h.expect(id, waiting); loss != nil {
		return Reply{}, h.lost(loss, false)
	}
	defer h.forget(id)
	x := h.begin(ctx)
	defer x.finish()
	// In this transport the reply arrives on the event stream, and the POST's own HTTP response may come later or
	// never. So send the POST from another goroutine with its own exchange, while this one waits for the reply.
	post := h.begin(x.ctx)
	post.call = m.Call.call
	post.sendBy = m.Call.sendBy
	post.fence = m.Call.fence
	posted := make(chan *Fault, 1)
	if !h.spawn(func(context.Context) {
		defer post.finish()
		posted <- h.postMessage(post, m, id, m.encode(id))
	}) {
		post.finish()
		return Reply{}, h.contextFault(errClosed, false)
	}
	reply, fault := h.await(x.ctx, post, waiting, posted)
	if fault == nil {
		// Redact with the POST's credentials, which may be newer than those that opened the stream. They are safe to
		// read only once the POST has been sent, because its goroutine may still be setting them until then.
		source := h.stream
		if post.sent.Load() { // until then, the POST's goroutine owns its credentials
			source = post
		}
		reply = source.redactor().reply(m.Method, reply)
	}
	if fault != nil && (fault.Status == http.StatusNotFound || fault.Status == http.StatusGone) {
		h.onUnknownSession(id, fault)
	}
	abandoned := fault != nil && fault.isAbandoned()
	if abandoned && fault.sent && m.Method != methodInitialize {
		cancel := cancellation(id, m.Credential)
		h.sendBestEffort("cancellation", func(ctx context.Context) *Fault { return h.post(ctx, cancel, cancel.encode(0)) })
	}
	return reply, fault
}

// lateReplyWait is how long to keep waiting for replies after sending a request has failed partway. The server may have
// received the request anyway, and its reply arrives on a separate stream or pipe.
const lateReplyWait = time.Second

// await waits for the reply to a request, which arrives on the channel waiting. It fails if ctx is done, if the session
// is lost, or if the request's POST fails, which is reported on the channel posted. If the failed POST may have reached
// the server, await first waits lateReplyWait for the reply.
func (h *httpSSE) await(ctx context.Context, post *httpExchange, waiting <-chan outcome, posted <-chan *Fault) (Reply, *Fault) {
	var broken *Fault
	var overdue <-chan time.Time
	for {
		select {
		case f := <-waiting:
			if posted != nil {
				h.awaitPost(posted)
			}
			switch {
			case f.fault == nil:
				return h.adopt(ctx, f.reply), nil
			case f.fault.Server != nil && post.sent.Load():
				// Redact with the POST's token too, which may be newer than the token that opened the stream.
				return Reply{}, post.rpcFault(f.fault.Server)
			case f.fault.Server != nil:
				return Reply{}, h.rpcFault(f.fault.Server.omitting(post.call))
			default:
				return Reply{}, f.fault
			}
		case fault := <-posted:
			if fault != nil && !fault.sent {
				return Reply{}, fault
			}
			posted = nil
			if fault != nil {
				// A broken POST or a gateway error does not mean that the request failed: the reply may still
				// arrive on the stream.
				broken = fault
				overdue = time.After(lateReplyWait)
			}
		case <-overdue:
			return Reply{}, broken
		case <-ctx.Done():
			return Reply{}, h.contextFault(context.Cause(ctx), post.abortPost(posted))
		case <-h.lostCtx.Done():
			return Reply{}, h.lost(h.loss, post.abortPost(posted))
		}
	}
}

// abortPost is called when a caller stops waiting for a request whose POST another goroutine is making. It reports
// whether the server may have received the POST.
//
// If the POST has not been sent yet, the goroutine could still send it a moment later, after the caller has been told
// that it was not. So abortPost first cancels the POST and waits for the goroutine's result on posted. posted is nil if
// that result has already been received.
func (x *httpExchange) abortPost(posted <-chan *Fault) bool {
	if posted != nil && !x.sent.Load() {
		x.ctx.Cancel()
		if fault := <-posted; fault != nil {
			return fault.sent
		}
	}
	return x.sent.Load()
}

// awaitPost waits up to drainTimeout for a POST to finish after its reply has already arrived on the stream. Returning
// immediately would cancel the POST, which would close its HTTP connection instead of leaving it for reuse.
func (h *httpSSE) awaitPost(posted <-chan *Fault) {
	select {
	case late := <-posted:
		if late != nil {
			h.Logger.Debug("POST failed after its response had arrived", zap.String("server", h.Server), zap.Error(late))
		}
	case <-time.After(drainTimeout):
	}
}

// lost returns the fault for one request that failed because the session was lost. loss is the reason for the loss,
// which all pending requests share, and sent is whether this request may have been executed.
func (h *httpSSE) lost(loss *Fault, sent bool) *Fault {
	own := *loss
	own.sent = sent
	if !sent && own.Class == ClassBroken {
		own = *h.fault(ClassUnsent, own.kind(), "could not be reached: its stream is closed", false, loss)
	}
	return &own
}

func (h *httpSSE) expect(id int64, waiting chan outcome) *Fault {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.loss == nil {
		h.pending[id] = waiting
	}
	return h.loss
}

// onUnknownSession removes the pending request with the given ID, and marks the session as lost if no other request is
// pending. The request got HTTP 404 or 410, so the server no longer knows the session. But the replies to other
// requests may still arrive on the open stream, and marking the session would fail them.
func (h *httpSSE) onUnknownSession(id int64, refusal *Fault) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.pending, id)
	if len(h.pending) == 0 && h.loss == nil {
		h.loss = h.broken(refusal)
		h.markLost()
	}
}

func (h *httpSSE) forget(id int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.pending, id)
}

// postMessage POSTs a message and discards the response body. id is 0 unless the message is a request.
func (h *httpSSE) postMessage(x *httpExchange, m *Message, id int64, body []byte) *Fault {
	response, fault := x.send(http.MethodPost, h.endpoint, h.agreed.Load().postHeader(m), body, m.Credential)
	if fault != nil {
		return fault
	}
	if response.StatusCode < 200 || response.StatusCode > 299 {
		return x.redactFault(x.httpFault(response, id))
	}
	_, _ = io.CopyN(io.Discard, response.Body, chunk)
	_ = response.Body.Close()
	return nil
}

func (h *httpSSE) post(ctx context.Context, m *Message, body []byte) *Fault {
	x := h.begin(ctx)
	defer x.finish()
	return h.postMessage(x, m, 0, body)
}

// Notify sends a notification.
func (h *httpSSE) Notify(ctx context.Context, m *Message) *Fault {
	return h.post(ctx, m, m.encode(0))
}

// Listen passes the notifications that arrive on the session's event stream to l, and blocks until ctx is done or the
// session is lost. It sends no request, because that stream is already open.
func (h *httpSSE) Listen(ctx context.Context, _ *Message, l Listener) *Fault {
	h.listener.set(ctx, func(method string, params []byte) { l.Notified(method, params) })
	l.Opened()
	select {
	case <-ctx.Done():
		return h.contextFault(context.Cause(ctx), false)
	case <-h.lostCtx.Done():
		return h.lost(h.loss, false)
	}
}

// Lost implements [Exchanger].
func (h *httpSSE) Lost() context.Context { return h.lostCtx }

// Close implements [Exchanger].
func (h *httpSSE) Close() { h.close() }

func (h *httpSSE) openSession(ctx context.Context, m *Message) (Reply, *Fault) {
	reply, fault := h.Exchange(ctx, m)
	if fault != nil {
		return reply, fault
	}
	agreed, fault := h.parseAgreement(reply)
	if fault != nil {
		return Reply{}, fault
	}
	h.agreed.Store(agreed)
	return reply, nil
}

func (h *httpSSE) setModern(version string, _ []byte) {
	h.agreed.Store(&negotiated{version: version, modern: true})
}
