package mcpwire

import (
	"context"
	"time"

	"github.com/psych-systems/psych-go/internal/base/backoff"
)

// lateProbeWait is how long to wait for the response to server/discover after the process has responded to a later
// request. A server that handles requests concurrently may respond to them in any order.
const lateProbeWait = 500 * time.Millisecond

// maxProbeWait limits the wait for a process that responds to nothing before initialize. Without it, such a server would
// take minutes to connect once an operator has raised the connect timeout for another server's download.
const maxProbeWait = 15 * time.Second

// limitProbe returns the context for the server/discover request m, and the function that releases it.
//
// A process that does not respond within limit may be an older server that ignores the request, or may still be
// starting. Sending initialize to the second kind would lower the revision for as long as the process runs. So
// limitProbe then sends a ping, which any running server answers, if only with an error. The probe times out once the
// ping has a response, or else after maxProbeWait or half of ctx's remaining time, whichever is less.
func (s *stdio) limitProbe(ctx context.Context, m *Message, limit time.Duration) (context.Context, context.CancelFunc) {
	deadline, _ := ctx.Deadline() // ConnectStdio always sets one
	ctx, stopTimer := context.WithTimeout(ctx, min(time.Until(deadline)/2, max(maxProbeWait, limit)))
	ctx, cancel := context.WithCancelCause(ctx)
	s.spawn(func(context.Context) {
		if backoff.Sleep(ctx, limit) != nil {
			return
		}
		// The ping has the probe's _meta. Without it, a server that supports both protocol generations could conclude
		// that the client uses the older one.
		_, _ = s.request(ctx, &Message{Method: methodPing, Params: m.Params})
		if backoff.Sleep(ctx, lateProbeWait) == nil {
			cancel(context.DeadlineExceeded)
		}
	})
	return ctx, func() {
		cancel(nil)
		stopTimer()
	}
}
