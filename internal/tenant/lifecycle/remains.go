package lifecycle

import (
	"cmp"
	"context"
	"time"

	"github.com/psych-systems/psych-go/internal/base/fair"
	"github.com/psych-systems/psych-go/internal/base/panics"
	"github.com/psych-systems/psych-go/internal/core/schedule"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// An older release reports an erasure as finished without deleting the kinds of data that it does not know. The
// principal may have stored new data since, so the erasure cannot simply be repeated. Each function of remains instead
// deletes what is older than the erasure; Registry.CheckErasure makes that safe if clocks differ. A kind of data with a new
// table needs one.
var remains = []func(m *Manager, ctx context.Context, scope messages.Scope, erasedAt time.Time) error{
	(*Manager).deleteSchedulesBefore, (*Manager).deleteMemoryBefore, (*Manager).deleteFeedbackBefore, (*Manager).deleteTotalsBefore,
}

// remainsLoop checks each finished erasure of a principal once. For whole tenants, see [Manager.deleteLeftovers].
func (m *Manager) remainsLoop(ctx context.Context) {
	checked := map[int64]bool{} // by the erasure's revision
	for seen, wait := int64(-1), time.Duration(0); sleep(ctx, wait); {
		revision := m.Registry.Revision()
		wait = pollInterval
		if revision == seen {
			continue
		}
		if err := m.deleteRemains(ctx, checked); err != nil {
			wait = retryDelay
			m.warn(ctx, "cannot check that earlier erasures are complete; the check will be retried", err)
		} else {
			seen = revision
		}
	}
}

func (m *Manager) deleteRemains(ctx context.Context, checked map[int64]bool) (err error) {
	defer panics.Recover(m.Logger, &err)
	erasures, failed := m.Registry.FinishedErasures(ctx, checked)
	for _, erasure := range erasures {
		var err error
		start := time.Now()
		for _, remove := range remains {
			err = cmp.Or(err, remove(m, fair.WithTenant(ctx, erasure.Scope.Tenant), erasure.Scope, erasure.StartedAt))
		}
		checked[erasure.Revision] = err == nil
		failed = cmp.Or(failed, err)
		erasurePace.pause(ctx, start)
	}
	return failed
}

func (m *Manager) deleteSchedulesBefore(ctx context.Context, scope messages.Scope, erasedAt time.Time) error {
	for after := ""; ; {
		page, err := m.Features.Schedules.Schedules(ctx, scope, after, pace(0).batch())
		for _, stored := range page {
			if state, unreadable := schedule.Decode(stored); unreadable == nil && state.CreatedAt.Before(erasedAt) {
				err = cmp.Or(err, m.Features.Schedules.DeleteSchedule(ctx, stored.ID))
			}
			after = stored.ID
		}
		if len(page) == 0 || err != nil {
			return err
		}
	}
}

func (m *Manager) deleteMemoryBefore(ctx context.Context, scope messages.Scope, erasedAt time.Time) error {
	for query := (journal.MemoryQuery{Scope: scope, Limit: rowBatch}); ; {
		page, err := m.Features.MemoryFiles.MemoryFiles(ctx, query)
		for _, file := range page {
			query.After = file.MemoryKey
			if file.UpdatedAt.Before(erasedAt) {
				err = cmp.Or(err, m.deleteUnlessRunExists(ctx, file))
			}
		}
		if len(page) == 0 || err != nil {
			return err
		}
	}
}

// deleteUnlessRunExists keeps a file whose Run exists, and so started after the erasure. The process that executed that Run
// may have a slower clock than the one that admitted it.
func (m *Manager) deleteUnlessRunExists(ctx context.Context, file journal.MemoryFile) error {
	if file.RunID != "" {
		if found, err := m.Store.Runs(ctx, journal.Query{RunID: file.RunID, Limit: 1}); len(found) > 0 || err != nil {
			return err
		}
	}
	return m.Features.MemoryFiles.ChangeMemory(ctx, journal.MemoryChange{MemoryFile: journal.MemoryFile{MemoryKey: file.MemoryKey}, Replaces: file.Version})
}

func (m *Manager) deleteFeedbackBefore(ctx context.Context, scope messages.Scope, erasedAt time.Time) error {
	for page := ""; ; {
		given, next, err := m.Features.Feedback.FeedbackBy(ctx, scope, page, rowBatch)
		for _, feedback := range given {
			if feedback.At.Before(erasedAt) {
				err = cmp.Or(err, m.Features.Feedback.DeleteFeedback(ctx, feedback.RunID, scope))
			}
		}
		page = next
		if page == "" || err != nil {
			return err
		}
	}
}
