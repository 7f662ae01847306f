package telemetry

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/tokenstore"
)

// observedJournal is a journal store that reports its appends to metrics and traces.
type observedJournal struct {
	journal.Store
	storeext.Transparent
	telemetry *Telemetry
}

// Unwrap returns the wrapped store, which may implement optional interfaces.
func (o *observedJournal) Unwrap() journal.Store { return o.Store }

// Append implements [journal.Store].
func (o *observedJournal) Append(ctx context.Context, runID string, expected int64, records []journal.Record) error {
	start := time.Now()
	err := o.Store.Append(ctx, runID, expected, records)
	o.telemetry.metrics.appends.Observe(time.Since(start).Seconds())
	// Neither a conflict between concurrent writers nor the held repeat of a lost write is a failure of the store.
	_, conflict := errors.AsType[*journal.Conflict](err)
	if err != nil && !conflict && !errors.Is(err, storeext.ErrNoteExists) {
		o.telemetry.metrics.failedAppends.Inc()
	}
	if err != nil {
		return err
	}
	run := o.telemetry.track(runID, records)
	o.telemetry.metrics.recorded(records, !run.gatewayStart.IsZero())
	if !run.unsampled {
		o.telemetry.traces.recorded(runID, records)
	}
	return nil
}

// ReadPage forwards to the wrapped store.
func (o *observedJournal) ReadPage(ctx context.Context, runID string, after int64, detail journal.Detail) ([]journal.Record, bool, error) {
	return runlog.Page(ctx, o.Store, runID, after, detail)
}

// Close implements [journal.Store]. It sends the traces that have not been sent.
func (o *observedJournal) Close() error {
	o.telemetry.traces.shutdown()
	return o.Store.Close()
}

// observedTokens is a token store that counts obtained and refreshed tokens.
type observedTokens struct {
	tokenstore.Store
	metrics *metrics
}

// Unwrap returns the observed store.
func (o *observedTokens) Unwrap() tokenstore.Store { return o.Store }

// Count implements [tokenstore.Scanner].
func (o *observedTokens) Count(ctx context.Context, tenant string, limit int64) (int64, error) {
	return tokenstore.Count(ctx, o.Store, tenant, limit)
}

// Scan implements [tokenstore.Scanner].
func (o *observedTokens) Scan(ctx context.Context, visit func(tokenstore.Key, tokenstore.Record) error) error {
	return tokenstore.Scan(ctx, o.Store, visit)
}

// ListOwn implements [tokenstore.OwnLister].
func (o *observedTokens) ListOwn(ctx context.Context, tenant, principal string, urls []string) ([]tokenstore.Key, error) {
	return tokenstore.ListOwn(ctx, o.Store, tenant, principal, urls)
}

// Tenants implements [tokenstore.TenantLister].
func (o *observedTokens) Tenants(ctx context.Context) ([]string, error) {
	return tokenstore.Tenants(ctx, o.Store)
}

// Swap implements [tokenstore.Store].
func (o *observedTokens) Swap(ctx context.Context, key tokenstore.Key, have uint64, value []byte, guards ...tokenstore.Guard) (uint64, error) {
	version, err := o.Store.Swap(ctx, key, have, value, guards...)
	if err == nil && strings.HasPrefix(key.Name, "grant/") {
		o.metrics.obtained(have > 0)
	}
	return version, err
}
