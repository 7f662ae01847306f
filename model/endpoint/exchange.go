package endpoint

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math"
	"mime"
	"net/http"
	"strings"
	"time"
	"unicode"

	"github.com/psych-systems/psych-go/eventstream"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/memory"
	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/secret"
)

const (
	// refusalLimit bounds what is read of a refusal, in bytes.
	refusalLimit = 64 << 10
	// chunk is how much of a stream is read at once, in bytes.
	chunk = 16 << 10
	// lingering is how long a whole answer waits for what comes after it, its usage.
	lingering = 2 * time.Second
	// parting is how long the stream's end is waited for, so that the connection
	// can serve again.
	parting = 100 * time.Millisecond
	// partingLimit bounds what is read in that time, in bytes.
	partingLimit = 4 << 10
)

// timeoutError cancels an attempt that received nothing for that long.
type timeoutError time.Duration

func (t timeoutError) Error() string { return "sent nothing for " + time.Duration(t).String() }

// attempt sends the request once and reads the answer to its end.
func (e *Endpoint) attempt(ctx context.Context, call *Call) *Fault {
	answer, account := call.Begin(), memory.From(ctx)
	key, failed := e.credential(ctx)
	if failed != nil {
		return failed
	}
	used := account.Used()
	answer = limitedAnswer{answer, account, used}
	if observer := provider.ObserverFrom(ctx); observer != nil {
		address, _, _ := strings.Cut(e.url, "?") // the query may hold a key
		observer.Sending(address)
		answer = observedAnswer{answer, observer}
	}
	failed = e.exchange(ctx, call, key, answer)
	if failed != nil {
		account.RefundTo(used)
		e.redact(failed, key.Reveal())
	}
	return failed
}

// observedAnswer reports each event before decoding it.
type observedAnswer struct {
	Answer
	observer provider.Observer
}

// Take implements [Answer].
func (a observedAnswer) Take(data []byte, show func(string)) (over bool, failed *Fault) {
	a.observer.Chunk(data)
	return a.Answer.Take(data, show)
}

func (e *Endpoint) credential(ctx context.Context) (secret.Text, *Fault) {
	source := provider.KeyFrom(ctx)
	if source == nil {
		source = e.options.Key
	}
	if source == nil {
		return secret.Text{}, nil
	}
	key, err := source(ctx)
	key = secret.NewText(strings.TrimRight(key.Reveal(), "\r\n")) // as a YAML block scalar adds
	switch {
	case err != nil:
	case strings.ContainsFunc(key.Reveal(), unicode.IsControl):
		return secret.Text{}, &Fault{Predicate: "was not called because its key contains a line break or another control character"}
	default:
		return key, nil
	}
	failed := &Fault{Predicate: "was not called because its key could not be read", Cause: err, Passing: errors.Is(err, secret.ErrUnavailable)}
	if known, ok := errors.AsType[failure.Failure](err); ok {
		failed.Said = known.Error()
	}
	return secret.Text{}, failed
}

func (e *Endpoint) exchange(ctx context.Context, call *Call, key secret.Text, answer Answer) *Fault {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	firstByte := time.AfterFunc(e.firstByte, func() { cancel(timeoutError(e.firstByte)) })
	defer firstByte.Stop()
	patience := time.AfterFunc(math.MaxInt64, func() { cancel(timeoutError(e.idle)) })
	defer patience.Stop()

	response, err := e.send(ctx, call, key)
	if err != nil {
		return e.unanswered(ctx, err)
	}
	arriving := &impatientBody{ReadCloser: response.Body, patience: patience, idle: e.idle}
	response.Body = arriving
	defer func() { _ = response.Body.Close() }()
	if response.StatusCode/100 != 2 {
		return refusalOf(response)
	}
	arriving.firstByte = firstByte

	failed := read(ctx, answer, response, arriving, call.deliver)
	if failed != nil && failed.Cause != nil {
		failed = e.brokenOff(ctx, failed)
	}
	if failed != nil && answer.Finished() && failed.Passing {
		// The answer is whole; what broke is what came after it.
		failed = nil
	}
	return failed
}

func (e *Endpoint) send(ctx context.Context, call *Call, key secret.Text) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, e.url, bytes.NewReader(call.Body))
	if err != nil {
		return nil, err
	}
	if call.Open != nil {
		request.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(call.Open()), nil }
		request.Body, request.ContentLength = io.NopCloser(call.Open()), call.Length
	}
	request.Header = e.header.Clone()
	if !key.IsZero() {
		request.Header.Set(e.dialect.Credential, e.dialect.Scheme+key.Reveal())
	}
	return e.client.Do(request)
}

// read takes an answer in to its end: a stream of events or, from an endpoint
// that does not stream, one JSON document.
func read(ctx context.Context, answer Answer, response *http.Response, body *impatientBody, show func(string)) *Fault {
	media, _, _ := mime.ParseMediaType(response.Header.Get("Content-Type"))
	if media == "application/json" {
		whole, err := io.ReadAll(io.LimitReader(memory.Reader(ctx, body), maxResponseBytes+1))
		if err != nil {
			return &Fault{Predicate: BrokeOff, Cause: err, Passing: true}
		}
		if len(whole) > maxResponseBytes {
			return tooLarge("a response", maxResponseBytes)
		}
		if _, failed := answer.Take(whole, show); failed != nil {
			return failed
		}
		return complete(answer)
	}
	seen := false
	events := eventstream.NewReader(memory.Reader(ctx, body), chunk, eventstream.Limits{Event: maxResponseBytes})
	for {
		event, err := events.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if errors.Is(err, errStreamTooLong) {
			return tooLarge("a stream", maxStreamBytes)
		}
		if err != nil {
			return &Fault{Predicate: BrokeOff, Cause: err, Passing: true}
		}
		seen = true
		over, failed := answer.Take(event.Data, show)
		switch {
		case failed != nil:
			return failed
		case over:
			body.idle = min(body.idle, parting)
			_, _ = io.CopyN(io.Discard, body, partingLimit) // only the connection's reuse is at stake
			return complete(answer)
		case answer.Finished():
			body.idle = min(body.idle, lingering)
		}
	}
	if !seen && media != "text/event-stream" {
		return &Fault{Predicate: "returned neither JSON nor a stream of events"}
	}
	return complete(answer)
}

// complete judges an answer whose end was reached.
func complete(answer Answer) *Fault {
	if !answer.Finished() {
		return &Fault{Predicate: "ended its response without a finish reason", Passing: true}
	}
	return nil
}

// impatientBody lets the clock run while it waits for the endpoint, and only
// then: the time that the reader of the pieces takes is not the endpoint's.
type impatientBody struct {
	io.ReadCloser
	patience *time.Timer
	idle     time.Duration
	// firstByte runs instead of patience until data arrives: servers send their headers
	// before they load the model or process the prompt.
	firstByte *time.Timer
	// received counts the bytes read so far.
	received int
}

func (b *impatientBody) Read(p []byte) (n int, err error) {
	if b.received > maxStreamBytes {
		return 0, errStreamTooLong
	}
	defer func() { b.received += n }()
	if b.firstByte != nil {
		n, err = b.ReadCloser.Read(p)
		if n > 0 {
			b.firstByte.Stop()
			b.firstByte = nil
		}
		return n, err
	}
	b.patience.Reset(b.idle)
	defer b.patience.Stop()
	return b.ReadCloser.Read(p)
}
