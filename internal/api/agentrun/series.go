package agentrun

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/runmeta"
	"github.com/psych-systems/psych-go/internal/core/waitkind"
	"github.com/psych-systems/psych-go/internal/engine"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/storage/runindex"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// SeriesLimits returns the value of [Decision.Series] for a count and a duration. A duration of less than a second must not
// become 0, which stands for the longest one. So it is rounded up, and a negative one stays invalid.
func SeriesLimits(calls int, duration time.Duration) *journal.SeriesLimits {
	limits := &journal.SeriesLimits{Calls: calls, Seconds: int(duration / time.Second)}
	switch {
	case duration < 0:
		limits.Seconds = -1
	case duration%time.Second != 0:
		limits.Seconds++
	}
	return limits
}

// SeriesInForce returns the approvals that cover the next calls of a Run; see [runstore.SeriesInForce].
func SeriesInForce(ctx context.Context, e *engine.Engine, run *journal.State) ([]journal.Series, error) {
	return runstore.SeriesInForce(ctx, e.Store, run, e.Gate)
}

// maxSeriesRuns limits the Runs that [RunsWithSeries] checks.
const maxSeriesRuns = 200

// SeriesRun is a Run with its series in force.
type SeriesRun struct {
	journal.RunInfo

	Series []journal.Series
}

// RunsWithSeries lists the Runs that match filter and have a series in force, newest first. It checks the newest maxSeriesRuns
// that have ever had one. Only the built-in stores index that.
func RunsWithSeries(ctx context.Context, e *engine.Engine, filter journal.Filter) ([]SeriesRun, error) {
	limit := cmp.Or(filter.Limit, journal.DefaultLimit)
	filter.Tool = runindex.HasSeries
	filter.Limit = maxSeriesRuns
	candidates, err := RunsOf(e).Search(ctx, filter)
	if err != nil {
		return nil, err
	}
	var found []SeriesRun
	for _, run := range candidates {
		hasOutlivedSeries := run.Status.Ended() && time.Since(run.ChangedAt) > inventory.Series.Lifetime
		if hasOutlivedSeries || len(found) == limit {
			continue
		}
		series, err := runstore.ReadSeries(ctx, e.Store, run.RunID, e.Gate)
		if err != nil && !isUnreadable(err) {
			return nil, err
		}
		if len(series) > 0 {
			run.Metadata = runmeta.WithoutBody(run.Metadata)
			found = append(found, SeriesRun{RunInfo: run, Series: series})
		}
	}
	return found, nil
}

// isUnreadable reports whether an error concerns only one Run, which has been deleted or cannot be decoded. Such a Run must not
// make a whole list fail.
func isUnreadable(err error) bool {
	_, isNewer := errors.AsType[*journal.NewerFormat](err)
	_, isCorrupt := errors.AsType[*journal.Contradiction](err)
	return isNewer || isCorrupt || errors.Is(err, runlog.ErrUnknownRun)
}

// SeriesEnds returns when and why the series of a Run have ended; see [runstore.SeriesEnds].
func (r Runs) SeriesEnds(ctx context.Context, id string) ([]runstore.SeriesEnd, error) {
	return runstore.SeriesEnds(ctx, r.store, id)
}

// EndSeries ends the series in the conversation of the Run id, whose Scope is owner. A caller who may cancel the Run may do that.
func (s Service) EndSeries(ctx context.Context, id string, owner messages.Scope) error {
	if err := s.CheckRole(waitkind.Cancel, owner); err != nil {
		return err
	}
	return s.Runs().EndSeries(ctx, id)
}

// Series returns the approvals that cover the next calls of a Run, or of its follow-up once it has finished. Without an
// engine the rules are unknown, so it also returns a series that they no longer permit.
func (r Runs) Series(ctx context.Context, id string) ([]journal.Series, error) {
	var rules func(tenant string) gate.Rules
	if r.engine != nil {
		rules = r.engine.Gate
	}
	return runstore.ReadSeries(ctx, r.store, id, rules)
}

// EndSeries ends the series of a Run and of its conversation's newest Run.
func (r Runs) EndSeries(ctx context.Context, id string) error {
	return runstore.EndSeries(ctx, r.store, id)
}
