package deployment

import (
	"context"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
)

// unlistedTimeout limits the count of the Runs that the tenants' specs stop.
const unlistedTimeout = 10 * time.Second

// DescribeUnlisted returns warnings about the unfinished Runs that the tenants' specs would stop. It returns none if the journal
// is missing or cannot be opened, and does not create or migrate it.
func (d *Deployment) DescribeUnlisted(ctx context.Context) []string {
	ctx, cancel := context.WithTimeout(ctx, unlistedTimeout)
	defer cancel()
	store, err := d.UnmigratedRecords(ctx)
	if err != nil {
		return nil
	}
	defer func() { _ = store.Close() }()
	rulesOf, err := d.Gate(ctx, store, zap.NewNop())
	if err != nil {
		return nil // the check of the policies reports this
	}
	return describeUnlisted(ctx, store, rulesOf)
}

// warnOfUnlisted logs the unfinished Runs that the tenants' specs stop.
func (r *Runtime) warnOfUnlisted(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, unlistedTimeout)
	defer cancel()
	for _, text := range describeUnlisted(ctx, r.Engine.Store, r.Engine.Gate) {
		r.logger.Warn(text)
	}
}

func describeUnlisted(ctx context.Context, store journal.Store, rulesOf func(tenant string) gate.Rules) []string {
	warnings, err := runstore.DescribeUnlisted(ctx, store, rulesOf)
	if err != nil {
		return []string{"cannot count the unfinished Runs that the tenants' specs stop: " + err.Error()}
	}
	return warnings
}
