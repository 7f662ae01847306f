package agentrun

import (
	"context"
	"time"

	"github.com/psych-systems/psych-go/internal/core/waitkind"
	"github.com/psych-systems/psych-go/internal/engine"
	"github.com/psych-systems/psych-go/internal/storage/runstore"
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

// EndSeries ends the series in the conversation of the Run id, whose Scope is owner. A caller who may cancel the Run may do that.
func (s Service) EndSeries(ctx context.Context, id string, owner messages.Scope) error {
	if err := s.CheckRole(waitkind.Cancel, owner); err != nil {
		return err
	}
	return runstore.EndSeries(ctx, s.Engine.Store, id)
}
