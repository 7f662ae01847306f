package mcpwire

import (
	"context"
	"math/rand/v2"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/base/redact"
	"github.com/psych-systems/psych-go/internal/base/secretname"
)

// wire is the state that all transports share: options, request IDs and background goroutines for one server.
// Closing it cancels everything that it started.
type wire struct {
	Options
	target *url.URL
	// streams is the transport of Options.Client, which is the default for all requests, including long-lived streams.
	// calls is that of Options.Calls, or the same as streams if that is nil.
	streams, calls http.RoundTripper
	// ids holds the latest JSON-RPC request ID. A call that is repeated with the user's input must have a different ID
	// than the first time (2026-07-28, Multi Round-Trip Requests), and another process may repeat it. So the counter
	// starts at a random value instead of 0. That value is below 2^30, because some servers require IDs that fit in 32
	// bits.
	ids   atomic.Int64
	inbox inbox
	// responding counts the responses to the server's requests that are in flight.
	responding atomic.Int32
	// shared is the stream that carries all responses, for stdio and HTTP+SSE. It is nil for transports in which each
	// request has its own response.
	shared *sharedStream
	// latest holds the credentials of the latest request, for redaction only.
	latest    atomic.Pointer[sentCredentials]
	redactors redactorCache
	// urlKeys holds the parts of target that may be keys.
	urlKeys *redact.Set
	// missedInitialized is true while the server may have missed notifications/initialized; see initialized.go.
	missedInitialized atomic.Bool

	// ctx is cancelled by close. It is the parent of every httpExchange.
	ctx cancellable
	// idleErr is the cancellation cause of a response that is idle for IdleTimeout.
	idleErr    error
	goroutines sync.WaitGroup
	mu         sync.Mutex
	// closed is set by close, after which spawn starts no more goroutines. It is guarded by mu.
	closed bool
}

func newWire(options Options, target *url.URL) *wire {
	w := &wire{
		Options: options,
		target:  target,
		urlKeys: redact.New(secretname.Keys(target)...),
		ctx:     newCancellable(context.Background()),
		idleErr: &idleError{after: options.IdleTimeout},
	}
	w.ids.Store(rand.Int64N(1 << 30))
	if options.Client != nil { // stdio has none
		w.streams = options.Client.Transport
		w.calls = options.Client.Transport
	}
	if options.Calls != nil {
		w.calls = options.Calls.Transport
	}
	return w
}

// spawn runs work in a goroutine that close cancels and waits for. It returns false if the wire is already
// closed.
func (w *wire) spawn(work func(ctx context.Context)) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed {
		return false
	}
	w.goroutines.Go(func() { work(w.ctx) })
	return true
}

// close cancels all exchanges and goroutines, and waits for the goroutines.
func (w *wire) close() {
	w.mu.Lock()
	w.closed = true
	w.mu.Unlock()
	w.ctx.End(errClosed)
	w.goroutines.Wait()
}

// sendBestEffort runs work in the background, with the timeout CourtesyTimeout. work sends a message that no caller
// waits for, so a failure is only logged. The parameter what names the message in the log. If the wire is closed,
// sendBestEffort returns false without running work.
func (w *wire) sendBestEffort(what string, work func(ctx context.Context) *Fault) bool {
	return w.spawn(func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, w.CourtesyTimeout)
		defer cancel()
		if fault := work(ctx); fault != nil {
			w.Logger.Debug("best-effort message failed", zap.String("what", what), zap.String("server", w.Server), zap.Error(fault))
		}
	})
}
