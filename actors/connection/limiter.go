package connection

import (
	"context"
	"net/url"
	"time"
)

// Limiter limits concurrent work across all connections of a process.
type Limiter interface {
	// Enter blocks until the tenant may start work on the server, and returns a function to call when the work
	// is done. If ctx ends first, it returns ctx's error.
	Enter(ctx context.Context, tenant, server string) (leave func(), err error)
}

// boundLimiter is a Limiter with a fixed tenant and server. A nil limiter never blocks.
type boundLimiter struct {
	limiter        Limiter
	tenant, server string
}

func (c *connection) bindLimiter(by Limiter) boundLimiter {
	own := boundLimiter{limiter: by, tenant: c.key.GetTenant()}
	if at, err := url.Parse(c.key.GetUrl()); err == nil {
		own.server = at.Host + at.Opaque // Opaque is a launcher's name
	}
	return own
}

// withLimiter calls work once the limiter admits it. The limit parameter is a timeout (0 for none) that starts
// only then, so that time spent in the queue does not count against the server.
func withLimiter[R any](ctx context.Context, t boundLimiter, limit time.Duration, work func(ctx context.Context) (R, error)) (R, error) {
	if t.limiter == nil {
		return withTimeout(ctx, limit, work)
	}
	leave, err := t.limiter.Enter(ctx, t.tenant, t.server)
	if err != nil {
		var none R
		return none, err
	}
	defer leave()
	return withTimeout(ctx, limit, work)
}
