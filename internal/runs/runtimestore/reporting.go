package runtimestore

import (
	"context"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/journal"
)

// Reporting is a journal that reports the warnings and the outages in the records that it has appended. Every writer of a
// runtime uses it, so a warning is counted even if no actor records it, as when an orphaned Run is cancelled.
type Reporting struct {
	journal.Store
	To *warning.Reporter
}

// Unwrap returns the wrapped store, which may implement optional interfaces.
func (r *Reporting) Unwrap() journal.Store { return r.Store }

// ReadPage forwards to the wrapped store.
func (r *Reporting) ReadPage(ctx context.Context, runID string, after int64, detail journal.Detail) ([]journal.Record, bool, error) {
	return runlog.Page(ctx, r.Store, runID, after, detail)
}

// Append implements [journal.Store].
func (r *Reporting) Append(ctx context.Context, runID string, expected int64, records []journal.Record) error {
	if err := r.Store.Append(ctx, runID, expected, records); err != nil {
		return err
	}
	for _, record := range records {
		switch entry := record.Entry.(type) {
		case journal.ChildFinished: // the sub-agent's own Run has reported its warnings
		case journal.Suspended:
			if isOwn := entry.Origin == (journal.Origin{}); isOwn {
				r.report(runID, entry)
			}
		case journal.RetryScheduled:
			r.logOutage(runID, entry)
		default:
			r.report(runID, entry)
		}
	}
	return nil
}

func (r *Reporting) report(runID string, entry journal.Entry) {
	for _, recorded := range journal.WarningsOf(entry) {
		code := warning.Code(recorded.Code)
		if isInherited := entry.Type() == journal.TypeRunStarted && code == warning.WriteUnknown; isInherited {
			continue // the Run that this one retries has reported it
		}
		r.To.Report(code, zap.String("run", runID))
	}
}

func (r *Reporting) logOutage(runID string, retry journal.RetryScheduled) {
	if !runlog.IsOutage(retry) {
		return
	}
	kind := "outage of " + string(retry.Dependency)
	message := "a Run waits for an unavailable dependency"
	if retry.RateLimited {
		kind = "rate limit"
		message = "a Run waits for a model's rate limit"
	}
	if retry.RateLimited && retry.Dependency == journal.DependencyMCPServer {
		kind = "rate limit of a server"
		message = "a Run waits for a server's rate limit"
	}
	r.To.Log(kind, message, func() []zap.Field {
		return []zap.Field{
			r.tenantField(runID),
			zap.String("run", runID),
			zap.String("dependency", string(retry.Dependency)),
			zap.String("name", retry.Name),
			causeField(retry),
			zap.Int("attempt", retry.Attempt),
			zap.Time("retry_at", retry.RetryAt),
		}
	})
}

// causeField returns the field of a log line that says why a Run waits. A model's provider may quote the prompt in its error
// message, so only the Run's records have that cause.
func causeField(retry journal.RetryScheduled) zap.Field {
	if retry.Dependency == journal.DependencyModel {
		return zap.String("because", "the model request failed; the Run's records have the error")
	}
	return zap.String("because", retry.Because)
}

// tenantTimeout limits the read of a Run's tenant, because the append that is being logged waits for it.
const tenantTimeout = time.Second

// tenantField returns the field of a log line that names a Run's tenant. Only the Run's first record has the tenant. If
// that cannot be read, the line is written without the field.
func (r *Reporting) tenantField(runID string) zap.Field {
	// The append's context may have a memory account, which the Run's own results can fill. So the read does not use it.
	ctx, cancel := context.WithTimeout(context.Background(), tenantTimeout)
	defer cancel()
	first, _ := runlog.One(ctx, r.Store, runID, 1, journal.DetailOutline)
	started, ok := first.Entry.(journal.RunStarted)
	if !ok {
		return zap.Skip()
	}
	return zap.String("tenant", started.Scope.Tenant)
}
