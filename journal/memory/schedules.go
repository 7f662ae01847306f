package memory

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

var _ journal.ScheduleStore = (*Store)(nil)

// PutSchedule implements [journal.ScheduleStore]. The store has no outbox, so it drops the events.
func (s *Store) PutSchedule(_ context.Context, schedule journal.StoredSchedule, _ ...journal.Delivery) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.schedules[schedule.ID].Revision+1 != schedule.Revision {
		return journal.ErrScheduleChanged
	}
	s.schedules[schedule.ID] = cloneSchedule(schedule)
	return nil
}

func cloneSchedule(schedule journal.StoredSchedule) journal.StoredSchedule {
	schedule.Holds = slices.Clone(schedule.Holds)
	schedule.Body = slices.Clone(schedule.Body)
	return schedule
}

// Schedule implements [journal.ScheduleStore].
func (s *Store) Schedule(_ context.Context, id string) (*journal.StoredSchedule, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if schedule, found := s.schedules[id]; found {
		return new(cloneSchedule(schedule)), nil
	}
	return nil, nil
}

// findSchedules returns the schedules that match, by ID.
func (s *Store) findSchedules(matches func(journal.StoredSchedule) bool) (found []journal.StoredSchedule) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, schedule := range s.schedules {
		if matches(schedule) {
			found = append(found, cloneSchedule(schedule))
		}
	}
	slices.SortFunc(found, func(a, b journal.StoredSchedule) int { return cmp.Compare(a.ID, b.ID) })
	return found
}

// Schedules implements [journal.ScheduleStore].
func (s *Store) Schedules(_ context.Context, scope messages.Scope, after string, limit int) ([]journal.StoredSchedule, error) {
	found := s.findSchedules(func(schedule journal.StoredSchedule) bool {
		inScope := schedule.Scope.Tenant == scope.Tenant && (scope.Principal == "" || schedule.Scope == scope)
		return inScope && schedule.ID > after
	})
	return found[:min(len(found), limit)], nil
}

func isDue(schedule journal.StoredSchedule, now time.Time) bool {
	return !schedule.DueAt.IsZero() && !schedule.DueAt.After(now)
}

// DueTenants implements [journal.ScheduleStore].
func (s *Store) DueTenants(_ context.Context, now time.Time) (tenants []string, _ error) {
	for _, schedule := range s.findSchedules(func(schedule journal.StoredSchedule) bool { return isDue(schedule, now) }) {
		tenants = append(tenants, schedule.Scope.Tenant)
	}
	slices.Sort(tenants)
	return slices.Compact(tenants), nil
}

// DueSchedules implements [journal.ScheduleStore].
func (s *Store) DueSchedules(_ context.Context, tenant string, now time.Time, limit int) (ids []string, _ error) {
	found := s.findSchedules(func(schedule journal.StoredSchedule) bool {
		return schedule.Scope.Tenant == tenant && isDue(schedule, now)
	})
	slices.SortStableFunc(found, func(a, b journal.StoredSchedule) int { return a.DueAt.Compare(b.DueAt) })
	for _, schedule := range found[:min(len(found), limit)] {
		ids = append(ids, schedule.ID)
	}
	return ids, nil
}

// DeleteSchedule implements [journal.ScheduleStore].
func (s *Store) DeleteSchedule(_ context.Context, id string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.schedules, id)
	return nil
}

// DeleteSchedules implements [journal.ScheduleStore].
func (s *Store) DeleteSchedules(ctx context.Context, scope messages.Scope, limit int) (int64, error) {
	found, err := s.Schedules(ctx, scope, "", limit)
	for _, schedule := range found {
		err = cmp.Or(err, s.DeleteSchedule(ctx, schedule.ID))
	}
	return int64(len(found)), err
}

func (s internal) AllSchedules(_ context.Context, after string, limit int) ([]journal.StoredSchedule, error) {
	found := s.findSchedules(func(schedule journal.StoredSchedule) bool { return schedule.ID > after })
	return found[:min(len(found), limit)], nil
}
