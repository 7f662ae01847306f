package schedules

import (
	"context"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/schedule"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// A schedule whose Spec or token is gone pauses only at its next time, because the Spec may return before then. Until that
// time, a read reports the obstacle. It stores nothing, so a command with the wrong configuration file cannot pause a schedule.

// dependencies is what decides whether a schedule may start a Run.
type dependencies struct {
	scope      messages.Scope
	authority  schedule.Authority
	spec       string
	storedSpec bool
}

// obstacles caches the results of [Sources.obstacle] for one request. The search for a revoked token reads the store, and
// counts against the tenant's limit of such reads.
type obstacles map[dependencies]string

// viewWithObstacle returns the view of a schedule, including why it cannot run.
func (s *Sources) viewWithObstacle(ctx context.Context, state *schedule.State, known obstacles) journal.Schedule {
	view := state.View(time.Now())
	if len(view.Next) == 0 {
		return view
	}
	key := dependencies{state.Scope, state.Authority, state.Settings.Spec, state.StoredSpec}
	if _, found := known[key]; !found {
		known[key] = s.obstacle(ctx, state)
	}
	view.CannotRun = known[key]
	return view
}

// obstacle returns the reason for which a schedule would pause if it were due now. It returns "" if there is none, or if this
// process cannot find that out.
func (s *Sources) obstacle(ctx context.Context, state *schedule.State) string {
	_, err := s.version(state)
	if failure.KindOf(err) == failure.KindAccessDenied {
		if s.Sync(ctx) != nil { // another process may have just published the Spec
			return ""
		}
		_, err = s.version(state)
	}
	if err == nil {
		_, err = s.check(ctx, state)
	}
	if err == nil || failure.KindOf(err) != failure.KindAccessDenied {
		return ""
	}
	return err.Error()
}
