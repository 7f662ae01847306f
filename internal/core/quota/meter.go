// Package quota limits what each tenant stores.
//
// A check compares the limit with the latest count and never waits for a store. One background goroutine counts the
// data of the tenants that were checked recently. A tenant can therefore exceed a limit by what it adds between two
// counts, but is never rejected on an estimate.
package quota

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"
	"golang.org/x/time/rate"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/modeltext"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// ErrFull matches the error of a full quota, whose kind is [failure.KindBudgetExceeded].
var ErrFull = errors.New("a quota of stored data is full")

// Counter returns how much of a quota a tenant uses. It may stop counting once it has reached limit.
type Counter func(ctx context.Context, tenant string, limit int64) (int64, error)

// Meter enforces the quotas of one process. It is safe for concurrent use. A nil Meter permits everything.
type Meter struct {
	counters map[*inventory.Quota]Counter
	logger   *zap.Logger
	failures rate.Sometimes
	// limits maps a tenant, or "*" for all others, to its limits.
	limits atomic.Pointer[map[string]map[*inventory.Quota]int64]

	mu      sync.Mutex
	entries map[key]*entry
	// stop ends the counting goroutine. It is nil while there is none.
	stop     context.CancelFunc
	closed   bool
	counting sync.WaitGroup
}

type key struct {
	quota  *inventory.Quota
	tenant string
}

// New returns a Meter with the default limits. A quota without a counter is never full.
func New(counters map[*inventory.Quota]Counter, logger *zap.Logger) *Meter {
	m := &Meter{
		counters: counters,
		logger:   logger,
		entries:  map[key]*entry{},
		failures: rate.Sometimes{Interval: interval},
	}
	m.Set(nil)
	return m
}

// Set replaces the operator's settings, which must be valid; see [inventory.InvalidQuotas].
func (m *Meter) Set(settings map[string]journal.Quotas) {
	limits := map[string]map[*inventory.Quota]int64{"*": resolve(settings, "*")}
	for tenant := range settings {
		limits[tenant] = resolve(settings, tenant)
	}
	m.limits.Store(&limits)
}

func resolve(settings map[string]journal.Quotas, tenant string) map[*inventory.Quota]int64 {
	limits := map[*inventory.Quota]int64{}
	for _, quota := range inventory.Quotas() {
		limits[quota] = quota.Default
		if value := quota.Setting(settings, tenant); value != nil {
			limits[quota] = *value
		}
	}
	return limits
}

func (m *Meter) limit(of key) int64 {
	limits := *m.limits.Load()
	tenant, _, _ := inventory.SplitOwner(of.tenant)
	if own, listed := limits[tenant]; listed {
		return own[of.quota]
	}
	return limits["*"][of.quota]
}

// Counts reports whether the Meter can enforce a quota.
func (m *Meter) Counts(quota *inventory.Quota) bool { return m != nil && m.counters[quota] != nil }

// Check fails with [ErrFull] if the tenant has reached a quota. Call it before work that adds to the quota's data.
func (m *Meter) Check(quota *inventory.Quota, tenant string) error {
	if !m.Counts(quota) {
		return nil
	}
	of := key{quota, tenant}
	limit := m.limit(of)
	if limit == journal.NoQuota || m.touch(of) < limit {
		return nil
	}
	return errFull(quota, limit)
}

// maxCountedNow is the largest limit for which [Meter.CheckNow] counts rows in each call.
const maxCountedNow = 10_000

// CheckNow is like [Meter.Check], but waits for a current count if the limit is small. A burst of requests would
// otherwise exceed such a limit many times over.
func (m *Meter) CheckNow(ctx context.Context, quota *inventory.Quota, tenant string) error {
	if !m.Counts(quota) {
		return nil
	}
	limit := m.limit(key{quota, tenant})
	if limit == journal.NoQuota || limit > maxCountedNow {
		return m.Check(quota, tenant)
	}
	if count, err := m.counters[quota](ctx, tenant, limit); err != nil || count < limit {
		return err
	}
	return errFull(quota, limit)
}

func errFull(quota *inventory.Quota, limit int64) error {
	what := fmt.Sprintf("the tenant has reached its limit of %d %s", limit, quota.Unit)
	advice := "; an operator can raise quotas." + quota.Name
	if quota.Remedy != "" {
		what += "; " + quota.Remedy
		advice = ", or ask an operator to raise quotas." + quota.Name
	}
	return modeltext.Failure(failure.KindBudgetExceeded, what, advice, ErrFull)
}

// touch records a check and returns the latest count.
func (m *Meter) touch(of key) int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	found := m.entries[of]
	if found == nil {
		found = &entry{}
		m.entries[of] = found
	}
	found.checks++
	if m.stop == nil && !m.closed {
		var ctx context.Context
		ctx, m.stop = context.WithCancel(context.Background())
		m.counting.Go(func() { m.countLoop(ctx) })
	}
	return found.count
}

// Close stops counting.
func (m *Meter) Close() {
	m.mu.Lock()
	m.closed = true
	if m.stop != nil {
		m.stop()
	}
	m.mu.Unlock()
	m.counting.Wait()
}

// CheckFiles fails with [ErrFull] if a Scope may add nothing to /files.
func (m *Meter) CheckFiles(scope messages.Scope) error {
	return cmp.Or(m.Check(inventory.FileQuota, scope.Tenant), m.Check(inventory.PrincipalFileQuota, inventory.Owner(scope.Tenant, scope.Principal)))
}
