package psych

import (
	"context"

	"github.com/psych-systems/psych-go/journal"
)

// SetQuotas replaces [Options.Quotas]. A limit below what a tenant has stored rejects new work and deletes nothing.
func (r *Runtime) SetQuotas(quotas map[string]journal.Quotas) error {
	return r.changeSettings(func() error { return r.engine.Data.SetQuotas(quotas) })
}

// Retention returns the current value of [Options.Retention].
func (r *Runtime) Retention() journal.Retention { return r.engine.Data.Retention() }

// SetRetention replaces [Options.Retention], also for a sweep in progress.
func (r *Runtime) SetRetention(retention journal.Retention) error {
	return r.changeSettings(func() error { return r.engine.Data.SetRetention(retention) })
}

// Sweep deletes the Runs whose retention period has passed, in paced batches, and returns their
// number. [Runtime.Serve] sweeps periodically, so only programs that do not serve need to call it.
func (r *Runtime) Sweep(ctx context.Context) (int, error) { return r.engine.Data.Sweep(ctx) }
