package router

import (
	"context"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/async"
	"github.com/psych-systems/psych-go/internal/base/fair"
)

const (
	// maxLookups limits the concurrent lookups of connections' owners, and maxTenantLookups those of one tenant.
	maxLookups, maxTenantLookups = 64, 48
	// maxPendingLookups limits the lookups that are running or waiting. The excess is retried with backoff.
	maxPendingLookups = 4096
	// locateTimeout limits one lookup. Proto.Actor waits five seconds for a dead node.
	locateTimeout = 6 * time.Second
)

// lookups shares the locator between tenants, which take turns.
type lookups struct {
	slots   *fair.Semaphore
	pending fair.Counter
}

func newLookups() lookups {
	return lookups{slots: fair.New(fair.Limits{Total: maxLookups, PerTenant: maxTenantLookups})}
}

var errTooManyLookups = failure.New(failure.KindBusy, "too many lookups are waiting", nil)

func (r *router) locateAfter(e locate) {
	if e.after > 0 {
		r.work.After(e.after, locateDue{e.digest, e.tenant})
		return
	}
	r.locate(e.digest, e.tenant)
}

func (r *router) locate(digest, tenant string) {
	if !r.lookups.pending.Fits(tenant, 1, maxPendingLookups) {
		r.work.Tell(located{digest: digest, tenant: tenant, err: errTooManyLookups})
		return
	}
	r.lookups.pending.Add(tenant, 1)
	locator := r.deps.Locator
	slots := r.lookups.slots
	async.Go(r.work, 0,
		func(ctx context.Context) (string, error) {
			release, err := slots.Acquire(fair.WithTenant(ctx, tenant), 1)
			if err != nil {
				return "", err
			}
			defer release()
			ctx, cancel := context.WithTimeout(ctx, locateTimeout)
			defer cancel()
			return locator.Locate(ctx, digest)
		},
		func(address string, err error) any { return located{digest, tenant, address, err, true} })
}
