package mcpwire

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/bounded"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/memory"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/oauth"
)

// span is the life of one HTTP exchange: it ends with its caller's context, with
// the wire, when its time is up, or when its answer stops coming.
type span struct {
	wire *wire
	ctx  *spanContext
	// until is when it is over for a caller without a deadline; zero is never.
	until time.Time
	// sent is set once the transport starts to read the request body.
	sent atomic.Bool
	// by sends the span's requests.
	by http.RoundTripper
	// jar is the wire's, unless the request is for a restored session.
	jar http.CookieJar
	// token is the credential's value, to be kept out of sentences, and version the
	// one of a grant's token.
	token   string
	version uint64
	// headers and cookies are the other credentials of the latest request.
	headers *Headers
	// cookieMu guards cookies: an SSE POST may follow a redirect while its response is read.
	cookieMu sync.Mutex
	cookies  []*http.Cookie
	// sendBy is the time, in Unix milliseconds, after which the first request is not sent; 0 is never.
	sendBy int64
}

// beginLasting returns a span that is bounded by its caller alone.
func (w *wire) beginLasting(ctx context.Context) *span {
	return &span{wire: w, by: w.streams, jar: w.Jar, ctx: newSpanContext(ctx, w.life, waitClock{})}
}

// begin returns a span that is bounded where its caller is not.
func (w *wire) begin(ctx context.Context) *span {
	account := memory.From(ctx)
	account.Reset() // the previous response is no longer used
	x := &span{wire: w, by: w.streams, jar: w.Jar, ctx: newSpanContext(ctx, w.life, w.waitClock(account))}
	if _, bounded := ctx.Deadline(); !bounded {
		x.until = time.Now().Add(w.RequestTimeout)
		x.ctx.EndAfter(w.RequestTimeout, errOvertime)
	}
	return x
}

// finish ends the span; what is still open of its answer is closed.
func (x *span) finish() { x.ctx.Cancel() }

// answer is a response's body as the span reads it: each byte that comes gives
// the next one IdleTimeout again.
type answer struct {
	span *span
	body io.ReadCloser
}

// answering says that the answer has begun.
func (x *span) answering(body io.ReadCloser) *answer {
	x.ctx.EndAfter(x.wire.IdleTimeout, x.wire.stalled)
	return &answer{span: x, body: body}
}

// listening says that a stream has begun that is to bring the reply. A tool may work for long
// without a word, so a caller's own deadline alone bounds it, where there is one.
func (x *span) listening(body io.ReadCloser) io.Reader {
	if x.until.IsZero() {
		x.ctx.Stay()
		return memory.Reader(x.ctx, body)
	}
	return x.answering(body).charged()
}

func (a *answer) Read(p []byte) (int, error) {
	n, err := a.body.Read(p)
	if n > 0 {
		a.span.ctx.EndAfter(a.span.wire.IdleTimeout, a.span.wire.stalled)
		if until := a.span.until; !until.IsZero() && time.Now().After(until) {
			a.span.ctx.End(errOvertime)
			return n, errOvertime
		}
	}
	return n, err
}

// charged returns a reader that waits for memory. The idle timeout runs only while it waits for the
// server.
func (a *answer) charged() io.Reader {
	if memory.From(a.span.ctx) == nil {
		return a
	}
	return memory.Reader(a.span.ctx, readerFunc(func(p []byte) (int, error) {
		a.span.ctx.EndAfter(a.span.wire.IdleTimeout, a.span.wire.stalled)
		defer a.span.ctx.Stay()
		return a.Read(p)
	}))
}

type readerFunc func(p []byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

// readAll reads the whole answer under the ceiling.
func (a *answer) readAll(hint int64) ([]byte, *Fault) {
	x, source := a.span, a.charged()
	if hint > 0 && hint <= x.wire.ceiling() { // ReadAll allocates all of it first
		x.ctx.Stay()
		if err := memory.Charge(x.ctx, hint*memory.Copies); err != nil {
			return nil, x.outage(err)
		}
		source = x.answering(a.body)
	}
	body, err := bounded.ReadAll(source, hint, x.wire.ceiling())
	if err != nil {
		return nil, a.span.outage(err)
	}
	return body, nil
}

// outage explains an error of this span.
func (x *span) outage(err error) *Fault { return x.wire.outage(x.ctx, err, x.sent.Load()) }

// linger is how long a connection is kept for the end of an answer whose reply
// has come already, so that it can serve again.
const linger = 250 * time.Millisecond

// drain reads on to the answer's end, away from the caller, and finishes the span.
func (x *span) drain(body io.ReadCloser) {
	x.ctx.Outlive() // callers end what they called with as soon as they have their reply
	work := func(context.Context) {
		x.ctx.EndAfter(linger, nil)
		_, _ = io.CopyN(io.Discard, body, 4<<10)
		_ = body.Close()
		x.finish()
	}
	if !x.wire.spawn(work) {
		_ = body.Close()
		x.finish()
	}
}

// send makes one HTTP request and returns its response, whatever its status.
func (x *span) send(method string, target *url.URL, header header, body []byte, credential string) (*http.Response, *Fault) {
	request, fault := x.prepare(method, target, header, body, credential)
	if fault != nil {
		return nil, fault
	}
	response, err := x.roundTrip(request)
	if err != nil {
		return nil, x.outage(err)
	}
	x.acceptUnlessRejected(response)
	return response, nil
}

// acceptUnlessRejected calls accept unless the response is a 401 or its equivalent.
func (x *span) acceptUnlessRejected(response *http.Response) {
	status := response.StatusCode
	if status == http.StatusForbidden {
		status = x.standardStatus(status, oauth.ChallengeFields(response.Header))
	}
	if status != http.StatusUnauthorized {
		x.accept()
	}
}

// accept tells of a token that the server took.
func (x *span) accept() {
	if x.version != 0 && x.wire.Accepted != nil {
		x.wire.Accepted(x.version)
	}
}

// prepare returns the next request, with its credentials. Its header belongs to the span.
func (x *span) prepare(method string, target *url.URL, header header, body []byte, credential string) (*http.Request, *Fault) {
	if err := x.authorize(credential); err != nil {
		if x.ctx.Err() != nil {
			return nil, x.wire.ended(context.Cause(x.ctx), false)
		}
		return nil, x.wire.unauthorized(err)
	}
	if fault := x.wire.checkLease(x.sendBy); fault != nil {
		return nil, fault
	}
	x.sendBy = 0 // resuming the response executes nothing
	fields, err := x.appendCredentials(header.own)
	if err != nil {
		return nil, x.wire.unauthorized(err)
	}
	x.cookies, header.own = nil, fields
	return x.request(method, target, header, body), nil
}

func (x *span) authorize(credential string) error {
	if x.wire.Authorize == nil {
		return nil
	}
	token, err := x.resolve(credential)
	if err != nil {
		return err
	}
	x.token, x.version, x.headers = "", 0, token.Headers
	if !token.Value.IsZero() {
		x.token, x.version = token.Value.Reveal(), token.Version
	}
	if last := x.wire.latest.Load(); last == nil || last.token != x.token || last.headers != x.headers {
		x.wire.latest.Store(&sentCredentials{x.token, x.headers})
	}
	return nil
}

// resolve asks for the credential's token. A panic of what resolves it, which is code of
// others and may run on a goroutine that no caller waits for, fails this one request.
func (x *span) resolve(credential string) (token Token, err error) {
	defer func() {
		if reason := recover(); reason != nil {
			x.wire.Logger.Error("resolving a credential panicked", zap.Any("reason", reason), zap.Stack("stack"))
			err = errors.New("resolving the credential panicked")
		}
	}()
	return x.wire.Authorize(x.ctx, credential)
}

// checkLease returns a fault if the time by which a call had to be sent has passed.
func (w *wire) checkLease(sendBy int64) *Fault {
	if sendBy != 0 && time.Now().UnixMilli() >= sendBy {
		fault := w.fault(ClassUnsent, failure.KindMcpServerUnreachable, "was not called: the lease on the run had expired", false, messages.ErrOwnFault)
		fault.hint.LeaseExpired = true
		return fault
	}
	return nil
}
