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

	"github.com/psych-systems/psych-go/eventstream"
	"github.com/psych-systems/psych-go/internal/base/hostname"
)

// httpSSE is HTTP+SSE of 2024-11-05: one stream brings every reply, and requests
// are POSTs to the address that its first event names. When the stream is gone,
// so is the session, and what was under way is settled.
type httpSSE struct {
	*wire
	endpoint *url.URL
	stream   *span
	agreed   atomic.Pointer[agreement]
	answers  atomic.Int32 // under way
	gone     context.Context
	leave    context.CancelFunc // ends gone

	mu      sync.Mutex
	pending map[int64]chan found // what waits for a reply; each has room for one
	loss    *Fault               // why the session is gone; set before gone is done
	notify  func(method string, params []byte) bool
}

// openHTTPSSE opens the stream and waits for the address, within ctx.
func openHTTPSSE(ctx context.Context, options Options, target *url.URL, credential string) (*httpSSE, *Fault) {
	h := &httpSSE{wire: newWire(options, target), pending: make(map[int64]chan found)}
	h.gone, h.leave = context.WithCancel(context.Background())
	h.stream = h.beginLasting(context.Background())
	stop := context.AfterFunc(ctx, func() { h.stream.ctx.End(context.Cause(ctx)) })
	events, body, fault := h.open(credential)
	if !stop() && fault == nil {
		_ = body.Close()
		fault = h.ended(context.Cause(ctx), false)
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
		return nil, nil, h.stream.own(h.stream.refusedStatus(response, 0))
	}
	if media != mediaEventStream {
		_ = response.Body.Close()
		return nil, nil, h.stream.own(h.malformed(fmt.Sprintf("responded with %q, which is not an event stream", excerpt(media)), nil))
	}
	events := eventstream.NewReader(h.share(h.stream.ctx, response.Body), chunk, eventstream.Limits{Event: h.ceiling(), Changing: h.ceiling, SkipOversize: true})
	if fault := h.findEndpoint(events); fault != nil {
		_ = response.Body.Close()
		return nil, nil, fault
	}
	return events, response.Body, nil
}

// findEndpoint reads on to the event that names the address for messages; what a
// server sends ahead of it to keep the stream alive means nothing. The address has
// to be on the origin of the stream: the credential belongs to no other.
func (h *httpSSE) findEndpoint(events *eventstream.Reader) *Fault {
	var event eventstream.Event
	for event.Name != "endpoint" {
		var err error
		if event, err = events.Next(); err != nil {
			return h.stream.outage(err)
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
	id := h.ids.Add(1)
	waiting := make(chan found, 1)
	if loss := h.expect(id, waiting); loss != nil {
		return Reply{}, h.lost(loss, false)
	}
	defer h.forget(id)
	x := h.begin(ctx)
	defer x.finish()
	// The POST has a span of its own: it may be answered after the reply has come,
	// or never.
	post := h.begin(x.ctx)
	post.sendBy = m.Call.sendBy
	posted := make(chan *Fault, 1)
	if !h.spawn(func(context.Context) {
		defer post.finish()
		posted <- h.deposit(post, m, id, m.encode(id))
	}) {
		post.finish()
		return Reply{}, h.ended(errClosed, false)
	}
	reply, fault := h.await(x.ctx, post, waiting, posted)
	if fault == nil {
		source := h.stream
		if post.sent.Load() { // until then, the POST's goroutine owns its credentials
			source = post
		}
		reply.Result = source.redactor().result(m.Method, reply.Result)
	}
	if fault != nil && (fault.Status == http.StatusNotFound || fault.Status == http.StatusGone) {
		h.unknown(id, fault)
	}
	if fault != nil && fault.sent && m.Method != methodInitialize &&
		(fault.Class == ClassCancelled || fault.Class == ClassTimeout) {
		cancel := cancellation(id, m.Credential)
		h.courtesy("cancellation", func(ctx context.Context) *Fault { return h.post(ctx, cancel, cancel.encode(0)) })
	}
	return reply, fault
}

// lateReply is how long a reply is waited for on the stream after its POST has broken.
const lateReply = time.Second

// await waits for what comes first.
func (h *httpSSE) await(ctx context.Context, post *span, waiting <-chan found, posted <-chan *Fault) (Reply, *Fault) {
	var broken *Fault
	var overdue <-chan time.Time
	for {
		select {
		case f := <-waiting:
			if posted != nil {
				h.outlast(posted)
			}
			switch {
			case f.fault == nil:
				return h.adopt(ctx, f.reply), nil
			case f.fault.Server != nil && post.sent.Load():
				// The request's token may be a newer one than the stream's.
				return Reply{}, post.refused(f.fault.Server)
			default:
				return Reply{}, f.fault
			}
		case fault := <-posted:
			if fault != nil && !fault.sent {
				return Reply{}, fault
			}
			posted = nil
			if fault != nil {
				// What answers a POST says nothing, so neither does its break or a gateway's
				// failure: the reply may be on the stream.
				broken, overdue = fault, time.After(lateReply)
			}
		case <-overdue:
			return Reply{}, broken
		case <-ctx.Done():
			return Reply{}, h.ended(context.Cause(ctx), post.departed(posted))
		case <-h.gone.Done():
			return Reply{}, h.lost(h.loss, post.departed(posted))
		}
	}
}

// departed ends a POST, which another goroutine makes, and says whether it has left. Until
// that goroutine has returned the message may still leave. Posted is nil where it has.
func (x *span) departed(posted <-chan *Fault) bool {
	if posted != nil && !x.sent.Load() {
		x.ctx.Cancel()
		if fault := <-posted; fault != nil {
			return fault.sent
		}
	}
	return x.sent.Load()
}

// outlast lets a POST end whose reply has come, so that its connection can serve
// again.
func (h *httpSSE) outlast(posted <-chan *Fault) {
	select {
	case late := <-posted:
		if late != nil {
			h.Logger.Debug("POST failed after its response had arrived", zap.String("server", h.Server), zap.Error(late))
		}
	case <-time.After(linger):
	}
}

// lost is the end of the stream as the fault of one request.
func (h *httpSSE) lost(loss *Fault, sent bool) *Fault {
	own := *loss
	own.sent = sent
	if !sent && own.Class == ClassBroken {
		own = *h.fault(ClassUnsent, own.kind(), "could not be reached: its stream is closed", false, loss)
	}
	return &own
}

func (h *httpSSE) expect(id int64, waiting chan found) *Fault {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.loss == nil {
		h.pending[id] = waiting
	}
	return h.loss
}

// unknown ends a session that its server does not know any more, although the stream
// stands, once nobody waits for what may still come on it.
func (h *httpSSE) unknown(id int64, refusal *Fault) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.pending, id)
	if len(h.pending) == 0 && h.loss == nil {
		h.loss = h.broken(refusal)
		h.leave()
	}
}

func (h *httpSSE) forget(id int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.pending, id)
}

// deposit POSTs a message, with an id or with 0, and reads the answer to its end, which
// says nothing.
func (h *httpSSE) deposit(x *span, m *Message, id int64, body []byte) *Fault {
	response, fault := x.send(http.MethodPost, h.endpoint, h.agreed.Load().postHeader(m), body, m.Credential)
	if fault != nil {
		return fault
	}
	if response.StatusCode < 200 || response.StatusCode > 299 {
		return x.own(x.refusedStatus(response, id))
	}
	_, _ = io.CopyN(io.Discard, response.Body, chunk)
	_ = response.Body.Close()
	return nil
}

func (h *httpSSE) post(ctx context.Context, m *Message, body []byte) *Fault {
	x := h.begin(ctx)
	defer x.finish()
	return h.deposit(x, m, 0, body)
}

// Notify sends a notification.
func (h *httpSSE) Notify(ctx context.Context, m *Message) *Fault {
	return h.post(ctx, m, m.encode(0))
}

// Listen hears the notifications of the one stream there is, until ctx or the
// stream ends.
func (h *httpSSE) Listen(ctx context.Context, _ *Message, l Listener) *Fault {
	h.mu.Lock()
	h.notify = l.Notified
	h.mu.Unlock()
	l.Opened()
	select {
	case <-ctx.Done():
		return h.ended(context.Cause(ctx), false)
	case <-h.gone.Done():
		return h.lost(h.loss, false)
	}
}

// Lost is done when the session is gone, nearly always with its stream.
func (h *httpSSE) Lost() context.Context { return h.gone }

// Close closes the stream and waits for what was begun.
func (h *httpSSE) Close() { h.close() }

func (h *httpSSE) shake(ctx context.Context, m *Message) (Reply, *Fault) {
	reply, fault := h.Exchange(ctx, m)
	if fault != nil {
		return reply, fault
	}
	agreed, fault := h.agree(reply)
	if fault != nil {
		return Reply{}, fault
	}
	h.agreed.Store(agreed)
	return reply, nil
}

func (h *httpSSE) settle(version string, _ []byte) {
	h.agreed.Store(&agreement{version: version, modern: true})
}
