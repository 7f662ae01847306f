package mcpwire

import (
	"context"
	"math/rand/v2"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"
)

// wire is what both transports stand on: HTTP requests to one server, each with
// its own context, and the goroutines that outlive a request. It has an end, and
// everything that it began ends with it.
type wire struct {
	Options
	target *url.URL
	// streams and calls send the requests.
	streams, calls http.RoundTripper
	// ids begins anywhere: a call that is made again in another process, with what its
	// server asked for, must not have the id that it had (2026-07-28, Multi Round-Trip
	// Requests). They have room in 32 bits, which some servers read.
	ids   atomic.Int64
	inbox inbox
	// shared is set if one stream carries all responses.
	shared *sharedStream
	// latest holds the credentials of the latest request, for redaction only.
	latest    atomic.Pointer[sentCredentials]
	redactors redactorCache

	// life ends with the wire, and every span with it.
	life cancellable
	// stalled is why an answer ends that brings nothing for IdleTimeout.
	stalled error
	owned   sync.WaitGroup
	mu      sync.Mutex
	// over says that nothing is owned any more that was not; it is guarded by mu.
	over bool
}

func newWire(options Options, target *url.URL) *wire {
	w := &wire{
		Options: options, target: target,
		life: newCancellable(context.Background()), stalled: &idleError{after: options.IdleTimeout},
	}
	w.ids.Store(rand.Int64N(1 << 30))
	if options.Client != nil { // stdio has none
		w.streams, w.calls = options.Client.Transport, options.Client.Transport
	}
	if options.Calls != nil {
		w.calls = options.Calls.Transport
	}
	return w
}

// spawn runs work that no caller waits for, until it returns or the wire ends.
// It is not run on a wire that has ended.
func (w *wire) spawn(work func(ctx context.Context)) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.over {
		return false
	}
	w.owned.Go(func() { work(w.life) })
	return true
}

// close ends everything that was begun and waits for it.
func (w *wire) close() {
	w.mu.Lock()
	w.over = true
	w.mu.Unlock()
	w.life.End(errClosed)
	w.owned.Wait()
}

// courtesy sends what is for the server's sake alone, in its own time.
func (w *wire) courtesy(what string, work func(ctx context.Context) *Fault) bool {
	return w.spawn(func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, w.CourtesyTimeout)
		defer cancel()
		if fault := work(ctx); fault != nil {
			w.Logger.Debug("best-effort message failed", zap.String("what", what), zap.String("server", w.Server), zap.Error(fault))
		}
	})
}
