package lifecycle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/panics"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/storage/connshare"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/journal"
)

const (
	tenantPage       = 500
	maxSweepInterval = 10 * time.Minute
	// maxLocked is how often a sweep finds a tenant's rows locked before it leaves them to the next sweep.
	maxLocked = 5
)

// SetRetention replaces the default periods. It must be called before any other method.
func (m *Manager) SetRetention(defaults journal.Retention) error {
	if err := policy.CheckRetention(defaults); err != nil {
		return failure.New(failure.KindInvalidArguments, err.Error(), err)
	}
	if err := m.CheckStore(m.Planes.Policy(), defaults); err != nil {
		return err
	}
	m.defaults.Store(&defaults)
	return nil
}

// CheckStore fails if a retention period is set and the store cannot delete Runs.
func (m *Manager) CheckStore(tenants *policy.Policy, defaults journal.Retention) error {
	if !m.Features.Has.Deleter && tenants.ShortestRetention(defaults) != journal.Forever {
		return storeext.Unsupported("retention")
	}
	return nil
}

// Retention returns the default periods.
func (m *Manager) Retention() journal.Retention { return *m.defaults.Load() }

// period returns a tenant's retention period. It retries if the defaults change while it reads the policy, so
// that it never combines a policy and defaults that were not in force together.
func (m *Manager) period(tenant string, kind journal.Kind) journal.Period {
	for {
		defaults := m.defaults.Load()
		if period := m.Planes.Policy().Retention(tenant, kind, *defaults); m.defaults.Load() == defaults {
			return period
		}
	}
}

func (m *Manager) sweepLoop(ctx context.Context) {
	var speed pace
	var started, finished time.Time
	for sleep(ctx, pollInterval) {
		shortest := m.Planes.Policy().ShortestRetention(m.Retention())
		if shortest == journal.Forever || time.Since(finished) < min(time.Duration(shortest)/10, maxSweepInterval) {
			continue
		}
		// This sweep deletes what has expired since the previous one started.
		covered := time.Since(started)
		started = time.Now()
		deleted, err := m.expireRuns(ctx, speed)
		finished = time.Now()
		m.reportSweep(ctx, "the retention sweep failed and will be retried", err)
		took := finished.Sub(started)
		if deleted > 0 {
			m.Logger.Info("deleted expired Runs", zap.Int("runs", deleted), zap.Duration("took", took))
		}
		switch {
		case took > covered && deleted > 0:
			speed = min(speed+1, maxPace)
			m.Logger.Warn("Runs expire faster than they are deleted", zap.Int("next_batch_size", speed.batch()))
		case took < covered/4:
			speed = max(speed-1, 0)
		}
	}
}

// expirers implements the steps that the rows of the inventory name, except for [inventory.ExpireRuns], which
// depends on the retention periods.
var expirers = map[inventory.ExpireStep]func(pass, context.Context) error{
	inventory.ExpireNotes:        pass.deleteNotes,
	inventory.ExpireTokenRecords: pass.deleteExpiredTokens,
	inventory.ExpireTotals:       pass.deleteTotals,
	inventory.ExpireSkills:       pass.deleteSkills,
}

// Sweep deletes the data that has expired by now and returns the number of deleted Runs.
func (m *Manager) Sweep(ctx context.Context) (int, error) {
	runs, err := m.expireRuns(ctx, 0)
	err = cmp.Or(err, m.expireByAge(ctx))
	m.reportSweep(ctx, "the retention sweep failed", err)
	return runs, err
}

// reportSweep logs and counts a sweep's error, if it has one. A sweep that a shutdown has interrupted has not failed.
func (m *Manager) reportSweep(ctx context.Context, message string, err error) {
	if err != nil && ctx.Err() == nil {
		m.failedSweeps.Add(1)
		m.Logger.Warn(message, zap.Error(err))
	}
}

// FailedSweeps returns how many sweeps have failed to delete some expired data.
func (m *Manager) FailedSweeps() int64 { return m.failedSweeps.Load() }

// expireByAge deletes the expired data that has a fixed lifetime, for all tenants.
func (m *Manager) expireByAge(ctx context.Context) (failed error) {
	for _, step := range inventory.Sweep() {
		if step != inventory.ExpireRuns {
			failed = cmp.Or(failed, expirers[step](pass{Manager: m}, ctx))
		}
	}
	return cmp.Or(failed, m.Features.DropTitles(ctx, "")) // the memory store evicts Runs by itself
}

// expireRuns deletes expired Runs, one batch per tenant in round-robin order. One tenant's error does not stop the
// others.
func (m *Manager) expireRuns(ctx context.Context, speed pace) (total int, failed error) {
	defer panics.Recover(m.Logger, &failed)
	now := time.Now()
	deleter := m.Features.Deleter
	queue, err := expiries(ctx, deleter, speed.batch())
	if err := cmp.Or(err, m.Registry.Sync(ctx)); err != nil {
		return 0, err
	}
	locked := map[string]int{}
	for ; len(queue) > 0; queue = queue[1:] {
		// Refresh the policy, so that extending a retention period also affects the sweep in progress.
		if err := cmp.Or(ctx.Err(), m.Registry.Fresh(ctx)); err != nil {
			return total, err
		}
		next := queue[0]
		start := time.Now()
		period := m.period(next.Tenant, next.Kind)
		if period == journal.Forever {
			continue
		}
		next.setCutoff(now.Add(-time.Duration(period)))
		step, err := deleter.SweepRuns(connshare.WithoutRetry(ctx), next.Deletion, next.after)
		total += step.Deleted
		if errors.Is(err, connshare.ErrLocked) {
			locked[next.Tenant]++
			if locked[next.Tenant] < maxLocked {
				queue = append(queue, next)
			} else {
				failed = cmp.Or(failed, next.explain(err))
			}
			continue
		}
		if err != nil {
			failed = cmp.Or(failed, next.explain(err))
			step.Next = next.after
			step.Done = step.Deleted == 0
		}
		if !step.Done {
			next.after = step.Next
			queue = append(queue, next)
		} else if next.Kind == journal.KindAgent {
			failed = cmp.Or(failed, m.Features.DropTitles(ctx, next.Tenant))
		}
		speed.pause(ctx, start)
	}
	return total, failed
}

// expiry is a sweep's progress through one kind of a tenant's Runs.
type expiry struct {
	journal.Deletion
	after storeext.Position
}

// setCutoff sets the time before which Runs expire. It changes during a sweep only if the retention period does. The
// Runs that the sweep has passed may then have expired too, so it starts again.
func (e *expiry) setCutoff(cutoff time.Time) {
	if !cutoff.Equal(e.FinishedBefore) {
		e.FinishedBefore = cutoff
		e.after = storeext.Position{}
	}
}

func (e *expiry) explain(err error) error {
	return fmt.Errorf("cannot delete the expired Runs of tenant %q: %w", e.Tenant, err)
}

// expiries returns an expiry, without its cutoff, for each tenant and kind.
func expiries(ctx context.Context, deleter journal.Deleter, limit int) (found []expiry, err error) {
	for after := ""; ; {
		tenants, err := deleter.RunTenants(ctx, after, tenantPage)
		for _, after = range tenants {
			// Children are deleted with their root. They are listed in case an older version has deleted only the root.
			for _, kind := range []journal.Kind{journal.KindAgent, journal.KindGateway, journal.KindChild} {
				found = append(found, expiry{Deletion: journal.Deletion{Tenant: after, Kind: kind, Limit: limit}})
			}
		}
		if err != nil || len(tenants) < tenantPage {
			return found, err
		}
	}
}
