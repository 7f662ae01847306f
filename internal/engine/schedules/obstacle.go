package schedules

import (
	"context"
	"time"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/schedule"
	"github.com/psych-systems/psych-go/journal"
)

// A schedule whose Spec or token is gone pauses only at its next time, because the Spec may return before then. Until that
// time, a read reports the obstacle. It stores nothing, so a command with the wrong configuration file cannot pause a schedule.

// maxObstacleWait limits the total time for which one read waits for the store and the authenticators.
const maxObstacleWait = 2 * time.Second

// obstacles finds out, for one request, why schedules cannot run. A page of them may share one delegate's token or one
// deleted Spec, so it checks each token once, and loads the changes of other processes once.
type obstacles struct {
	sources *Sources
	waited  time.Duration
	tokens  map[tokenID]checkedToken
	didSync bool
	syncErr error
}

type tokenID struct {
	digest string
	stored bool
}

type checkedToken struct {
	caller access.Caller
	err    error
}

func newObstacles(sources *Sources) *obstacles {
	return &obstacles{sources: sources, tokens: map[tokenID]checkedToken{}}
}

// view returns the view of a schedule, including why it cannot run.
func (o *obstacles) view(ctx context.Context, state *schedule.State) journal.Schedule {
	view := state.View(time.Now())
	if len(view.Next) > 0 {
		view.CannotRun = o.find(ctx, state)
	}
	return view
}

// find returns the reason for which a schedule would pause if it were due now. It returns "" if there is none, or if this
// process cannot find that out.
func (o *obstacles) find(ctx context.Context, state *schedule.State) string {
	_, err := o.sources.version(state)
	if failure.KindOf(err) == failure.KindAccessDenied {
		if o.sources.mayPredateSpec(state) {
			return ""
		}
		if o.sync(ctx) != nil { // another process may have just published the Spec
			return ""
		}
		_, err = o.sources.version(state)
	}
	if err == nil {
		_, err = checkAuthority(ctx, state, o.recheck)
	}
	if err == nil || failure.KindOf(err) != failure.KindAccessDenied {
		return ""
	}
	return err.Error()
}

func (o *obstacles) sync(ctx context.Context) error {
	if !o.didSync {
		o.didSync = true
		o.syncErr = o.waitFor(ctx, o.sources.Sync)
	}
	return o.syncErr
}

func (o *obstacles) recheck(ctx context.Context, authority schedule.Authority) (access.Caller, error) {
	id := tokenID{authority.Digest, authority.Stored}
	token, isChecked := o.tokens[id]
	if !isChecked {
		token.err = o.waitFor(ctx, func(ctx context.Context) (err error) {
			token.caller, err = o.sources.Recheck(ctx, authority)
			return err
		})
		o.tokens[id] = token
	}
	return token.caller, token.err
}

// waitFor calls lookup with the time that remains of [maxObstacleWait].
func (o *obstacles) waitFor(ctx context.Context, lookup func(context.Context) error) error {
	if o.waited >= maxObstacleWait {
		return unavailable(context.DeadlineExceeded)
	}
	ctx, cancel := context.WithTimeout(ctx, maxObstacleWait-o.waited)
	defer cancel()
	start := time.Now()
	err := lookup(ctx)
	o.waited += time.Since(start)
	return err
}
