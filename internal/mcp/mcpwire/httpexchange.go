package mcpwire

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/bounded"
	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/internal/mcp/oauth"
	"github.com/psych-systems/psych-go/messages"
)

// httpExchange is one HTTP request and its response. It is cancelled when the caller's context is done, the
// wire closes, or the request or idle timeout expires.
type httpExchange struct {
	wire *wire
	ctx  *exchangeContext
	// until is when RequestTimeout expires, for an exchange whose caller has no deadline. It is zero if the caller has
	// one, or if the exchange is a long-lived stream.
	until time.Time
	// sent is set once the HTTP transport starts to read the request body. From then on the server may have executed
	// the request.
	sent      atomic.Bool
	transport http.RoundTripper
	// jar is the wire's cookie jar, unless the request is for a restored session, which has its own.
	jar http.CookieJar
	// token is the credential's value, kept for redaction. version is the token's [Token.Version].
	token   string
	version uint64
	// advice is the token's [Token.Advice].
	advice string
	// headers holds the extra headers that came with the token, or nil. Like token and cookies, it is kept so that its
	// secrets can be redacted from the response.
	headers *Headers
	// cookieMu guards cookies. With HTTP+SSE, one goroutine sends the POST and adds cookies for each redirect, while
	// another may already be reading them to redact the reply.
	cookieMu sync.Mutex
	cookies  []*http.Cookie
	// sendBy is the deadline for sending the request, in Unix milliseconds, or 0 for none. After it, the caller's lease
	// on its Run may have expired; see [wire.checkLease].
	sendBy int64
	// fence is that of the call in the request's body, or nil.
	fence toolcall.Fence
	// call is the tool call to which the request belongs, or nil. The values that it omits are removed from errors.
	call *messages.CallTool
}

// beginStream returns a new exchange for a long-lived event stream. Unlike [wire.begin], it does not apply
// RequestTimeout. It sends nothing yet.
func (w *wire) beginStream(ctx context.Context) *httpExchange {
	return &httpExchange{wire: w, transport: w.streams, jar: w.Jar, ctx: newExchangeContext(ctx, w.ctx, waitClock{})}
}

// begin returns a new exchange for one request, without sending anything yet. If ctx has no deadline, the exchange is
// cancelled after RequestTimeout. begin also resets the memory account in ctx, so the previous response must no longer
// be in use.
func (w *wire) begin(ctx context.Context) *httpExchange {
	account := membudget.From(ctx)
	account.Reset() // the previous response is no longer used
	x := &httpExchange{
		wire:      w,
		transport: w.streams,
		jar:       w.Jar,
		ctx:       newExchangeContext(ctx, w.ctx, w.waitClock(account)),
	}
	if _, bounded := ctx.Deadline(); !bounded {
		x.until = time.Now().Add(w.RequestTimeout)
		x.ctx.EndAfter(w.RequestTimeout, errRequestTimeout)
	}
	return x
}

// finish cancels the exchange, which closes any unread response.
func (x *httpExchange) finish() { x.ctx.Cancel() }

// abortStalled cancels the exchange. The memory budget calls it when the server has stopped sending in the middle of a
// response, and other work is waiting for the memory that the partial response holds.
func (x *httpExchange) abortStalled() { x.ctx.End(membudget.ErrStalled) }

// idleReader reads a response body and resets the idle timeout whenever data arrives.
type idleReader struct {
	exchange *httpExchange
	body     io.Reader
	timeout  time.Duration
}

// withIdleTimeout starts the idle timeout and returns a reader for body.
func (x *httpExchange) withIdleTimeout(body io.Reader) *idleReader {
	x.ctx.EndAfter(x.wire.IdleTimeout, x.wire.idleErr)
	return &idleReader{exchange: x, body: body, timeout: x.wire.IdleTimeout}
}

// streamReader returns the reader for a response that is an event stream. A tool may work for a long time without
// sending any event, so if the caller has a deadline, only that deadline applies. Without one, the reader also fails
// after IdleTimeout without data.
func (x *httpExchange) streamReader(body io.ReadCloser) io.Reader {
	if x.until.IsZero() {
		x.ctx.StopTimer()
		return membudget.Reader(x.ctx, body, x.abortStalled)
	}
	return x.withIdleTimeout(body).charged()
}

func (a *idleReader) Read(p []byte) (int, error) {
	n, err := a.body.Read(p)
	if n > 0 {
		a.exchange.ctx.EndAfter(a.timeout, a.exchange.wire.idleErr)
		if until := a.exchange.until; !until.IsZero() && time.Now().After(until) {
			a.exchange.ctx.End(errRequestTimeout)
			return n, errRequestTimeout
		}
	}
	return n, err
}

// charged returns a reader that charges what it reads to the memory budget, and blocks while the budget is
// exhausted. The idle timeout runs only while the reader waits for the server.
func (a *idleReader) charged() io.Reader {
	if membudget.From(a.exchange.ctx) == nil {
		return a
	}
	return membudget.Reader(a.exchange.ctx, readerFunc(func(p []byte) (int, error) {
		a.exchange.ctx.EndAfter(a.timeout, a.exchange.wire.idleErr)
		defer a.exchange.ctx.StopTimer()
		return a.Read(p)
	}), a.exchange.abortStalled)
}

type readerFunc func(p []byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

// readAll reads a whole JSON body, up to the response size limit. hint is the response's Content-Length, or -1.
func (a *idleReader) readAll(hint int64) ([]byte, *Fault) {
	x := a.exchange
	a.stopAfterReply()
	source := a.charged()
	// If the length is known, bounded.ReadAll allocates the whole buffer before it reads anything. So charge the memory
	// budget for all of it in advance, with the idle timer stopped in case that has to wait.
	if hint > 0 && hint <= x.wire.responseLimit() {
		x.ctx.StopTimer()
		if err := membudget.Charge(x.ctx, hint*membudget.Copies); err != nil {
			return nil, x.transportFault(err)
		}
		x.ctx.EndAfter(a.timeout, x.wire.idleErr)
		source = membudget.Prepaid(x.ctx, a, x.abortStalled)
	}
	body, err := bounded.ReadAll(source, hint, x.wire.responseLimit())
	if err != nil {
		return nil, a.exchange.transportFault(err)
	}
	return body, nil
}

func (x *httpExchange) transportFault(err error) *Fault {
	return x.wire.transportFault(x.ctx, err, x.sent.Load())
}

// drainTimeout is how long to keep reading a response after its JSON-RPC reply has arrived. An HTTP/1.1 connection can
// be reused only if the response is read to its end, which normally follows immediately.
const drainTimeout = 250 * time.Millisecond

// drain reads and discards what remains of body, up to 4 KiB and for at most drainTimeout, so that the HTTP connection
// can be reused. It does so in the background, and then closes body and finishes the exchange.
func (x *httpExchange) drain(body io.ReadCloser) {
	// The caller cancels its context as soon as it has the reply. That must not abort the draining, or the connection
	// would be closed instead of reused.
	x.ctx.Detach()
	work := func(context.Context) {
		x.ctx.EndAfter(drainTimeout, nil)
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
func (x *httpExchange) send(method string, target *url.URL, header header, body []byte, credential string) (*http.Response, *Fault) {
	request, fault := x.prepare(method, target, header, body, credential)
	if fault != nil {
		return nil, fault
	}
	response, err := x.roundTrip(request)
	if err != nil {
		return nil, x.transportFault(err)
	}
	x.acceptUnlessRejected(response)
	return response, nil
}

// acceptUnlessRejected calls Options.Accepted if the request carried an OAuth token and the response does not reject
// that token. A rejection is a 401, or a 403 that [httpExchange.standardStatus] corrects to 401.
func (x *httpExchange) acceptUnlessRejected(response *http.Response) {
	status := response.StatusCode
	if status == http.StatusForbidden {
		status = x.standardStatus(status, oauth.ChallengeFields(response.Header))
	}
	if status != http.StatusUnauthorized && x.version != 0 && x.wire.Accepted != nil {
		x.wire.Accepted(x.version)
	}
}

// prepare builds the exchange's next HTTP request. It resolves the credential, checks that the caller's lease has not
// expired, and adds the credential's headers. If it returns a fault, this request was not sent.
func (x *httpExchange) prepare(method string, target *url.URL, header header, body []byte, credential string) (*http.Request, *Fault) {
	if err := x.authorize(credential); err != nil {
		if x.ctx.Err() != nil {
			return nil, x.wire.contextFault(context.Cause(x.ctx), false)
		}
		return nil, x.wire.credentialFault(err)
	}
	if fault := x.wire.checkLease(x.sendBy); fault != nil {
		return nil, fault
	}
	// The lease applies only to the first request of an exchange. Any later one merely resumes an interrupted response
	// and executes nothing, so it may be sent after the lease has expired.
	x.sendBy = 0
	fields, err := x.appendCredentials(header.own)
	if err != nil {
		return nil, x.wire.credentialFault(err)
	}
	x.cookies = nil
	header.own = fields
	return x.request(method, target, header, body), nil
}

func (x *httpExchange) authorize(credential string) error {
	if x.wire.Authorize == nil {
		return nil
	}
	token, err := x.resolve(credential)
	if err != nil {
		return err
	}
	x.token = ""
	x.version = 0
	x.headers = token.Headers
	x.advice = token.Advice
	if !token.Value.IsZero() {
		x.token = token.Value.Reveal()
		x.version = token.Version
	}
	if last := x.wire.latest.Load(); last == nil || last.token != x.token || last.headers != x.headers {
		x.wire.latest.Store(&sentCredentials{x.token, x.headers})
	}
	return nil
}

// resolve returns the token for the named credential, by calling Options.Authorize. It turns a panic into an error for
// this request, because Authorize is the embedding program's code and may run on a background goroutine.
func (x *httpExchange) resolve(credential string) (token Token, err error) {
	defer func() {
		if reason := recover(); reason != nil {
			x.wire.Logger.Error("resolving a credential panicked", zap.Any("reason", reason), zap.Stack("stack"))
			err = errors.New("resolving the credential panicked")
		}
	}()
	return x.wire.Authorize(x.ctx, credential)
}

// checkLease returns a fault if the time sendBy, in Unix milliseconds, has passed; 0 means no limit. From that time on,
// the caller's lease on its Run may have expired and another process may have taken over the Run, so this process must
// not send the call.
func (w *wire) checkLease(sendBy int64) *Fault {
	if sendBy != 0 && time.Now().UnixMilli() >= sendBy {
		fault := w.fault(ClassUnsent, failure.KindMcpServerUnreachable, "was not called: the lease on the run had expired", false, messages.ErrOwnFault)
		fault.hint.LeaseExpired = true
		return fault
	}
	return nil
}

var requestTemplate = &http.Request{Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1}

func (x *httpExchange) request(method string, target *url.URL, header header, body []byte) *http.Request {
	request := requestTemplate.WithContext(x.ctx)
	request.Method = method
	request.URL = target
	request.Host = target.Host
	fields := append(append(make([]headerField, 0, 16), header.common...), header.own...) // usually on the stack
	request.Header = make(http.Header, len(fields))
	values := make([]string, len(fields))
	for i, field := range fields {
		values[i] = field.Value
		request.Header[field.Name] = values[i : i+1 : i+1] // the capacity makes append copy
	}
	if body != nil {
		request.Body = x.newBody(body)
		request.ContentLength = int64(len(body))
		request.GetBody = func() (io.ReadCloser, error) {
			x.sent.Store(false) // the server did not process the previous attempt
			return x.newBody(body), nil
		}
	}
	return request
}

// requestBody is a request body that sets a flag when the HTTP transport starts to read it. If a request fails while
// the flag is unset, the server has received at most the headers, so it cannot have executed the call.
type requestBody struct {
	bytes.Reader

	sent  *atomic.Bool
	fence toolcall.Fence
}

func (x *httpExchange) newBody(body []byte) *requestBody {
	c := &requestBody{sent: &x.sent, fence: x.fence}
	c.Reset(body)
	return c
}

// markSent sets the flag, unless the fence forbids sending the body. The transport reads the body only when it has a
// connection, so this check follows every wait, including those for the credential, a TLS handshake and a redirect.
func (c *requestBody) markSent() error {
	if c.sent.Load() {
		return nil
	}
	if err := c.fence.Check(); err != nil {
		return err
	}
	c.sent.Store(true)
	return nil
}

// Read implements [io.Reader].
func (c *requestBody) Read(p []byte) (int, error) {
	if err := c.markSent(); err != nil {
		return 0, err
	}
	return c.Reader.Read(p)
}

// WriteTo implements [io.WriterTo].
func (c *requestBody) WriteTo(w io.Writer) (int64, error) {
	if err := c.markSent(); err != nil {
		return 0, err
	}
	return c.Reader.WriteTo(w)
}

// Close implements [io.Closer].
func (*requestBody) Close() error { return nil }
