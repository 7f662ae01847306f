package registry

import (
	"context"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/backoff"
)

const (
	// catchUpRate and catchUpBurst limit one tenant's calls of [Registry.CatchUp] that query the store immediately. The
	// rate is per second.
	catchUpRate  = 50
	catchUpBurst = 100
	// catchUpTTL is how long the state of an idle tenant is kept.
	catchUpTTL = time.Minute
)

// CatchUp is like [Registry.Sync], for a caller that is about to fail because the replica lacks something or disagrees
// with another process. Any client can cause that, for example by naming an unknown Spec. So the calls of a tenant that
// exceeds a rate limit wait for the next poll and share its query. They get the same result, but later, and other
// tenants do not wait. tenant is "" for a caller that is not authenticated.
func (r *Registry) CatchUp(ctx context.Context, tenant string) error {
	if r.unsupported != nil {
		return nil //nolint:nilerr // a store without administration has nothing to load
	}
	arrival := r.started.Load()
	if !r.catchUps.of(tenant).limiter.Allow() {
		if err := backoff.Sleep(ctx, pollInterval); err != nil {
			return unavailable(err)
		}
	}
	return r.syncAfter(ctx, arrival)
}

// LookForTenant is like [Registry.CatchUp], for a tenant that has no policy of its own in the replica. Another process
// may have just created it, but it may also use the policy "*" permanently. So after one success, LookForTenant does
// nothing for that tenant for two seconds.
func (r *Registry) LookForTenant(ctx context.Context, tenant string) error {
	state := r.catchUps.of(tenant)
	if last := state.lookedAt.Load(); last != nil && time.Since(*last) < maxAge {
		return nil
	}
	start := time.Now()
	if err := r.CatchUp(ctx, tenant); err != nil {
		return err
	}
	state.lookedAt.Store(&start)
	return nil
}

// RetryDenied returns the result of check. If that is [failure.AccessDenied], another process may have just granted the
// access, so RetryDenied catches up and calls check again. If the store is unavailable, the denial remains.
func (r *Registry) RetryDenied(ctx context.Context, tenant string, check func() error) error {
	err := check()
	if err != nil && failure.KindOf(err) == failure.KindAccessDenied && r.CatchUp(ctx, tenant) == nil {
		return check()
	}
	return err
}

// catchUps holds the state of the tenants that have recently called [Registry.CatchUp]. The zero value is ready for use.
type catchUps struct {
	mu      sync.Mutex
	tenants map[string]*tenantCatchUps
	// swept is when idle tenants were last deleted.
	swept time.Time
}

type tenantCatchUps struct {
	limiter *rate.Limiter
	// lookedAt is when the last successful [Registry.LookForTenant] started, or nil.
	lookedAt atomic.Pointer[time.Time]
	// used is guarded by the mutex of [catchUps].
	used time.Time
}

func (c *catchUps) of(tenant string) *tenantCatchUps {
	now := time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.tenants == nil {
		c.tenants = map[string]*tenantCatchUps{}
	}
	if now.Sub(c.swept) > catchUpTTL {
		c.swept = now
		maps.DeleteFunc(c.tenants, func(_ string, catchUps *tenantCatchUps) bool { return now.Sub(catchUps.used) > catchUpTTL })
	}
	catchUps := c.tenants[tenant]
	if catchUps == nil {
		catchUps = &tenantCatchUps{limiter: rate.NewLimiter(catchUpRate, catchUpBurst)}
		c.tenants[tenant] = catchUps
	}
	catchUps.used = now
	return catchUps
}
