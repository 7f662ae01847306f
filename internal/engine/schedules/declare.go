package schedules

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/psych-systems/psych-go/internal/base/errcode"
	"github.com/psych-systems/psych-go/internal/core/schedule"
	"github.com/psych-systems/psych-go/internal/storage/auditfeed"
	"github.com/psych-systems/psych-go/journal"
)

// Declare creates the schedule with the client's key, or gives the existing one these settings.
func (c Client) Declare(ctx context.Context, settings journal.ScheduleSettings) (journal.Schedule, error) {
	if c.Key == "" {
		return journal.Schedule{}, invalid(`the schedule's key is empty; choose a name for it, such as "nightly-report"`)
	}
	found, err := c.Create(ctx, settings)
	switch {
	case errors.Is(err, errcode.KeyReused):
		return c.redeclare(ctx, schedule.KeyedID(c.Caller.Scope, c.Key), settings)
	case err != nil:
		return journal.Schedule{}, err
	case !hasSettings(found, settings): // the owner has edited it since the last declaration
		return c.redeclare(ctx, found.ID, settings)
	default:
		// A program declares its schedules at each start. It does not check them again here, because the start must not
		// fail while an operator has stopped the agent.
		return found, nil
	}
}

// hasSettings reports whether a schedule is as the settings describe it. If they name no time zone, any zone matches.
func hasSettings(found journal.Schedule, settings journal.ScheduleSettings) bool {
	settings.TimeZone = cmp.Or(settings.TimeZone, found.TimeZone)
	return schedule.Digest(schedule.WithDefaults(settings)) == schedule.Digest(found.ScheduleSettings)
}

// redeclare gives a schedule the settings that it would have if it were created now.
func (c Client) redeclare(ctx context.Context, id string, settings journal.ScheduleSettings) (journal.Schedule, error) {
	request := schedule.Digest(settings)
	bind, err := c.prepare(ctx, &settings)
	if err != nil {
		return journal.Schedule{}, err
	}
	state, err := c.Service.update(ctx, id, func(state *schedule.State, now time.Time) error {
		bind(state)
		state.Request = request
		return state.Configure(settings, now)
	})
	return c.changed(auditfeed.ScheduleReplaced, state, err)
}
