package memory

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/psych-systems/psych-go/internal/storage/runindex"
	"github.com/psych-systems/psych-go/journal"
)

// defaultKept is how many finished Runs a store keeps.
const defaultKept = 1000

// Store is a [journal.Store] in memory.
type Store struct {
	kept int

	mu   sync.Mutex
	runs map[string]*log
	// finished is the ids of the finished Runs in runs, oldest first; never more
	// than kept.
	finished []string
	// owners is until when each counts as living.
	owners map[string]time.Time
	// admitted counts Runs, so that those of one moment have an order.
	admitted int64
}

// log is one Run.
type log struct {
	records   []journal.Record
	standing  journal.Standing
	changedAt time.Time
	// nth is the Run's place in the order of admission.
	nth          int64
	conversation string
	// totals covers the first counted records.
	totals  runindex.Totals
	counted int
}

var _ journal.Store = (*Store)(nil)

// New returns an empty store that retains the given number of finished Runs and evicts the
// oldest; 0 means 1000. Unfinished Runs are never evicted.
func New(kept int) *Store {
	if kept <= 0 {
		kept = defaultKept
	}
	return &Store{kept: kept, runs: map[string]*log{}, owners: map[string]time.Time{}}
}

// Append implements [journal.Store].
func (s *Store) Append(ctx context.Context, runID string, expected int64, records []journal.Record) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	run, known := s.runs[runID]
	if !known {
		run = &log{}
	}
	if actual := int64(len(run.records)); actual != expected {
		return &journal.Conflict{RunID: runID, Expected: expected, Actual: actual}
	}
	if err := journal.CheckNext(runID, expected, records); err != nil || len(records) == 0 {
		return err
	}
	if !known {
		s.admitted++
		run.nth, run.conversation = s.admitted, s.conversationOf(records[0])
		s.runs[runID] = run
	}
	run.records = append(run.records, records...)
	if standing, changed := run.standing.After(records); changed {
		run.standing, run.changedAt = standing, records[len(records)-1].At
		if standing.Status.Ended() {
			s.forgetBeyond(runID)
		}
	}
	return nil
}

// forgetBeyond notes a finished Run and drops the oldest beyond the limit.
func (s *Store) forgetBeyond(runID string) {
	s.finished = append(s.finished, runID)
	if len(s.finished) > s.kept {
		delete(s.runs, s.finished[0])
		s.finished = slices.Delete(s.finished, 0, 1)
	}
}

// Read implements [journal.Store].
func (s *Store) Read(ctx context.Context, runID string, after int64) ([]journal.Record, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	run, known := s.runs[runID]
	if !known || after >= int64(len(run.records)) {
		return nil, nil
	}
	return slices.Clone(run.records[max(after, 0):]), nil
}

func (l *log) started() journal.RunStarted {
	started, _ := l.records[0].Entry.(journal.RunStarted)
	return started
}

func (l *log) summary() journal.Summary {
	started := l.started()
	return journal.Summary{
		RunID: l.records[0].RunID, Scope: started.Scope, Spec: started.Spec, Version: started.Version, Standing: l.standing,
		StartedAt: l.records[0].At, ChangedAt: l.changedAt,
	}
}

// Orphans implements [journal.Store].
func (s *Store) Orphans(ctx context.Context, now time.Time, limit int, except ...string) ([]journal.Orphan, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var found []journal.Orphan
	for id, run := range s.runs {
		if tenant := run.started().Scope.Tenant; s.wantsDriver(run.standing, now) && !slices.Contains(except, tenant) {
			found = append(found, journal.Orphan{RunID: id, Tenant: tenant})
		}
	}
	slices.SortFunc(found, s.byAge)
	turns, seen := map[string]int{}, map[string]int{}
	for _, one := range found {
		seen[one.Tenant]++
		turns[one.RunID] = seen[one.Tenant]
	}
	slices.SortStableFunc(found, func(a, b journal.Orphan) int { return cmp.Compare(turns[a.RunID], turns[b.RunID]) })
	return found[:min(len(found), max(limit, 0))], nil
}

// wantsDriver reports whether a Run is to be driven and no living process does.
func (s *Store) wantsDriver(at journal.Standing, now time.Time) bool {
	switch at.Status {
	case journal.StatusRunning, journal.StatusCancelling:
		return !at.RetryAt.After(now) && !time.Now().Before(s.owners[at.Owner])
	case journal.StatusSuspended:
		return !at.ExpiresAt.IsZero() && !now.Before(at.ExpiresAt)
	default:
		return false
	}
}

// Owned returns the unfinished Runs that owner has, oldest first, whether or not its lease
// has expired. The empty owner has none.
func (s *Store) Owned(ctx context.Context, owner string) ([]journal.Orphan, error) {
	if err := ctx.Err(); err != nil || owner == "" {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var owned []journal.Orphan
	for id, run := range s.runs {
		if run.standing.Owner == owner {
			owned = append(owned, journal.Orphan{RunID: id, Tenant: run.started().Scope.Tenant})
		}
	}
	slices.SortFunc(owned, s.byAge)
	return owned, nil
}

func (s *Store) byAge(a, b journal.Orphan) int {
	return cmp.Compare(s.runs[a.RunID].nth, s.runs[b.RunID].nth)
}

// Renew implements [journal.Store].
func (s *Store) Renew(ctx context.Context, owner string, lease time.Duration) ([]string, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.owners[owner] = time.Now().Add(lease)
	var ids []string
	for id, run := range s.runs {
		if run.standing.Status == journal.StatusCancelling && run.standing.Owner == owner {
			ids = append(ids, id)
		}
	}
	return ids, nil
}

// Living implements [journal.Store].
func (s *Store) Living(ctx context.Context, owner string) (bool, error) {
	if err := ctx.Err(); err != nil {
		return false, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Now().Before(s.owners[owner]), nil
}

// Leave implements [journal.Store].
func (s *Store) Leave(ctx context.Context, owner string) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.owners, owner)
	return nil
}

// Durable returns false.
func (s *Store) Durable() bool { return false }

// Close implements [journal.Store].
func (s *Store) Close() error { return nil }
