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
func (s *Store) PutSchedule(_ context.Context, one journal.StoredSchedule, _ ...journal.Delivery) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.schedules[one.ID].Revision+1 != one.Revision {
		return journal.ErrScheduleChanged
	}
	s.schedules[one.ID] = cloneSchedule(one)
	return nil
}

func cloneSchedule(one journal.StoredSchedule) journal.StoredSchedule {
	one.Holds = slices.Clone(one.Holds)
	one.Body = slices.Clone(one.Body)
	return one
}

// Schedule implements [journal.ScheduleStore].
func (s *Store) Schedule(_ context.Context, id string) (*journal.StoredSchedule, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if one, found := s.schedules[id]; found {
		return new(cloneSchedule(one)), nil
	}
	return nil, nil
}

// findSchedules returns the schedules that match, by ID.
func (s *Store) findSchedules(matches func(journal.StoredSchedule) bool) (found []journal.StoredSchedule) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, one := range s.schedules {
		if matches(one) {
			found = append(found, cloneSchedule(one))
		}
	}
	slices.SortFunc(found, func(a, b journal.StoredSchedule) int { return cmp.Compare(a.ID, b.ID) })
	return found
}

// Schedules implements [journal.ScheduleStore].
func (s *Store) Schedules(_ context.Context, scope messages.Scope, after string, limit int) ([]journal.StoredSchedule, error) {
	found := s.findSchedules(func(one journal.StoredSchedule) bool {
		inScope := one.Scope.Tenant == scope.Tenant && (scope.Principal == "" || one.Scope == scope)
		return inScope && one.ID > after
	})
	return found[:min(len(found), limit)], nil
}

func isDue(one journal.StoredSchedule, now time.Time) bool {
	return !one.DueAt.IsZero() && !one.DueAt.After(now)
}

// DueTenants implements [journal.ScheduleStore].
func (s *Store) DueTenants(_ context.Context, now time.Time) (tenants []string, _ error) {
	for _, one := range s.findSchedules(func(one journal.StoredSchedule) bool { return isDue(one, now) }) {
		tenants = append(tenants, one.Scope.Tenant)
	}
	slices.Sort(tenants)
	return slices.Compact(tenants), nil
}

// DueSchedules implements [journal.ScheduleStore].
func (s *Store) DueSchedules(_ context.Context, tenant string, now time.Time, limit int) (ids []string, _ error) {
	found := s.findSchedules(func(one journal.StoredSchedule) bool {
		return one.Scope.Tenant == tenant && isDue(one, now)
	})
	slices.SortStableFunc(found, func(a, b journal.StoredSchedule) int { return a.DueAt.Compare(b.DueAt) })
	for _, one := range found[:min(len(found), limit)] {
		ids = append(ids, one.ID)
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
	for _, one := range found {
		err = cmp.Or(err, s.DeleteSchedule(ctx, one.ID))
	}
	return int64(len(found)), err
}
