package mcpwire

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/eventstream"
	"github.com/psych-systems/psych-go/internal/base/memory"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
)

// streamable is Streamable HTTP: each message is a POST of its own, answered with
// one JSON text or with a stream that ends in the reply.
type streamable struct {
	*wire
	// agreed is what was negotiated; nil until then.
	agreed atomic.Pointer[agreement]
	// initialize are the params with which a session is opened, set before agreed.
	initialize []byte
	// credential is the name of the one that the session was opened with.
	credential string
	renewals   renewals
	doubt      doubt
	answering  atomic.Int32

	// changed is told of notifications that come with the answers to calls, as
	// servers before 2026-07-28 may send them; nil until someone listens.
	changed atomic.Pointer[func(method string)]
	// listened says that the server has opened a stream of changes before.
	listened atomic.Bool
}

func newStreamable(options Options, target *url.URL) *streamable {
	return &streamable{wire: newWire(options, target), doubt: doubt{gone: newCancellable(context.Background())}}
}

// chunk is how much of a reply's stream is read at once, in bytes.
const chunk = 4 << 10

// Exchange sends one request. Where its session turns out to be gone, it opens a
// new one and sends again what was refused for its session.
func (s *streamable) Exchange(ctx context.Context, m *Message) (Reply, *Fault) {
	if m.Call.session != nil { // a task request, which is safe to repeat
		if reply, fault := s.once(ctx, m, m.Call.session); fault == nil || fault.Status == 0 || !denies(fault) {
			return reply, fault
		}
	}
	agreed := s.agreed.Load()
	reply, fault := s.once(ctx, m, agreed)
	if fault == nil {
		s.renewals.proved()
		return reply, nil
	}
	s.wonder(agreed, fault, m.Credential)
	renewed := s.renew(ctx, agreed, fault, m.Credential)
	if renewed == nil || ctx.Err() != nil {
		return reply, fault
	}
	if reply, fault = s.once(ctx, m, renewed); fault == nil {
		s.renewals.proved()
	}
	return reply, fault
}

// beginIn returns a span for a request in a session.
func (s *streamable) beginIn(ctx context.Context, agreed *agreement) *span {
	x := s.begin(ctx)
	if agreed != nil && agreed.jar != nil {
		x.jar = agreed.jar
	}
	return x
}

// once sends the request once.
func (s *streamable) once(ctx context.Context, m *Message, agreed *agreement) (Reply, *Fault) {
	id := s.ids.Add(1)
	x := s.beginIn(ctx, agreed)
	x.by, x.sendBy = s.calls, m.Call.sendBy
	reply, open, fault := s.ask(x, m, agreed, id)
	fault = x.own(fault)
	reply.Result = x.redactor().result(m.Method, reply.Result)
	if open != nil {
		x.drain(open.Body)
	} else {
		x.finish()
	}
	if fault != nil && fault.sent && m.Method != methodInitialize {
		s.cancelled(fault, agreed, id, m.Credential)
	}
	return reply, fault
}

// ask writes the request and reads to its reply. The response is returned when
// its answer is not read to the end.
func (s *streamable) ask(x *span, m *Message, agreed *agreement, id int64) (Reply, *http.Response, *Fault) {
	response, fault := x.send(http.MethodPost, s.target, agreed.postHeader(m), m.encode(id), m.Credential)
	if fault != nil {
		return Reply{}, nil, fault
	}
	reply, open, fault := s.read(x, response, m, agreed, id)
	if agreed == nil { // its answer's header names the session
		reply.session = response.Header.Get(fieldSession)
	}
	return reply, open, fault
}

func (s *streamable) read(x *span, response *http.Response, m *Message, agreed *agreement, id int64) (Reply, *http.Response, *Fault) {
	switch media := mediaType(response.Header.Get(fieldContentType)); {
	case response.StatusCode < 200 || response.StatusCode > 299:
		return Reply{}, nil, x.refusedStatus(response, id)
	case response.StatusCode == http.StatusNoContent || response.StatusCode == http.StatusAccepted && response.ContentLength == 0:
		return Reply{}, response, s.malformed("accepted the request but sent no response", nil)
	case media == mediaEventStream:
		return s.follow(x, response, m, agreed, id)
	case media == mediaJSON || media == "":
		reply, fault := s.single(x, response, agreed, id, m.Credential)
		return reply, nil, fault
	default:
		return Reply{}, response, s.malformed(
			fmt.Sprintf("responded with %s, which is neither JSON nor an event stream", excerpt(media)), nil)
	}
}

// byteOrderMark may come before a JSON text and means nothing (RFC 8259 section 8.1).
var byteOrderMark = []byte("\uFEFF")

// single reads an answer that is one JSON text.
func (s *streamable) single(x *span, response *http.Response, agreed *agreement, id int64, credential string) (Reply, *Fault) {
	defer response.Body.Close() //nolint:errcheck // nothing was written to it
	body, fault := x.answering(response.Body).readAll(response.ContentLength)
	if fault != nil {
		return Reply{}, fault
	}
	return s.judge(x, body, agreed, id, credential)
}

// judge finds the reply in an answer that is one JSON text.
func (s *streamable) judge(x *span, body []byte, agreed *agreement, id int64, credential string) (Reply, *Fault) {
	f, err := x.find(bytes.TrimPrefix(body, byteOrderMark), id, func(met *inbound) { s.meet(x, met, agreed, credential, nil) })
	switch {
	case f.reply != nil:
		return *f.reply, nil
	case f.fault != nil:
		return Reply{}, f.fault
	case f.foreign:
		fault := s.malformed("responded with an error that is not JSON-RPC", nil)
		fault.foreign = true
		return Reply{}, fault
	case errors.Is(err, rawjson.ErrTooDeep):
		return Reply{}, s.malformed("responded with JSON that is nested too deep", err)
	case err != nil:
		return Reply{}, s.malformed("responded with invalid JSON", err)
	default:
		return Reply{}, s.malformed("responded with JSON that does not match the request", nil)
	}
}

// follow reads a stream to the reply, over as many connections as an older server
// takes for it.
func (s *streamable) follow(x *span, response *http.Response, m *Message, agreed *agreement, id int64) (Reply, *http.Response, *Fault) {
	var resumption resumption
	foreign := false
	for {
		limit := s.ceiling()
		resumption.opened = time.Now()
		stream := eventstream.NewReader(x.listening(response.Body), chunk, eventstream.Limits{Event: limit, Total: limit})
		f, err := s.await(x, stream, agreed, id, m)
		if f.done() {
			if f.fault != nil {
				return Reply{}, response, f.fault
			}
			return *f.reply, response, nil
		}
		_ = response.Body.Close()
		foreign = foreign || f.foreign
		fault := x.outage(err)
		fault.foreign = foreign
		if agreed == nil || agreed.modern || fault.Class != ClassBroken || !resumption.after(stream) {
			return Reply{}, nil, fault
		}
		if response = s.resume(x, &resumption, agreed, m.Credential); response == nil {
			if x.ctx.Err() != nil {
				fault = s.ended(context.Cause(x.ctx), true) // nobody waits any more; nothing broke
			}
			return Reply{}, nil, fault
		}
	}
}

// await reads events until one answers the request. Its error is why none did.
func (s *streamable) await(x *span, stream *eventstream.Reader, agreed *agreement, id int64, m *Message) (found, error) {
	var all found
	for {
		event, err := stream.Next()
		if err != nil {
			return all, err
		}
		if len(event.Data) == 0 {
			continue
		}
		f, err := x.find(event.Data, id, func(met *inbound) { s.meet(x, met, agreed, m.Credential, m.Call.held) })
		if f.done() {
			return f, nil
		}
		memory.From(x.ctx).RefundTo(chunk * memory.Copies) // only the read buffer remains
		all.foreign = all.foreign || f.foreign
		if err != nil {
			s.Logger.Debug("skipped an event that is not a JSON-RPC message", zap.String("server", s.Server), zap.Error(err))
		}
	}
}

// Notify sends a notification.
func (s *streamable) Notify(ctx context.Context, m *Message) *Fault {
	return s.post(ctx, s.agreed.Load(), m, m.encode(0))
}

// post sends what has no answer: a notification, or our answer to a request.
func (s *streamable) post(ctx context.Context, agreed *agreement, m *Message, body []byte) *Fault {
	x := s.beginIn(ctx, agreed)
	response, fault := x.send(http.MethodPost, s.target, agreed.postHeader(m), body, m.Credential)
	if fault != nil {
		x.finish()
		return fault
	}
	if response.StatusCode < 200 || response.StatusCode > 299 {
		defer x.finish()
		return x.own(x.refusedStatus(response, 0))
	}
	x.drain(response.Body)
	return nil
}

// Lost is done when the server is seen to be another one than was negotiated with. No
// fault of a request is a reason.
func (s *streamable) Lost() context.Context { return s.doubt.gone }

// Close ends every exchange, and the server's session where there is one.
func (s *streamable) Close() {
	s.end(s.agreed.Load())
	s.close()
}

// shake opens the first session.
func (s *streamable) shake(ctx context.Context, m *Message) (Reply, *Fault) {
	reply, fault := s.once(ctx, m, nil)
	if fault != nil {
		return reply, fault
	}
	agreed, fault := s.agree(reply)
	if fault != nil {
		return Reply{}, fault
	}
	s.initialize, s.credential = m.Params, m.Credential
	s.agreed.Store(agreed)
	return reply, nil
}

// settle takes note of a modern revision.
func (s *streamable) settle(version string, discover []byte) {
	s.doubt.discover = discover
	s.agreed.Store(&agreement{version: version, modern: true})
}
