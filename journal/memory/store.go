package memory

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/psych-systems/psych-go/internal/core/memories"
	"github.com/psych-systems/psych-go/internal/core/skillstore"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/core/totals"
	"github.com/psych-systems/psych-go/internal/storage/runindex"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// defaultKept is the default number of finished Runs that a store retains.
const defaultKept = 1000

// Store is an in-memory [journal.Store].
type Store struct {
	provider

	skills skillstore.Memory

	kept int

	mu   sync.Mutex
	runs map[string]*log
	// finished holds the IDs of the finished Runs that have no stored root above them, oldest first. retained is
	// the sum of their weights, which the kept field limits.
	finished []string
	retained int
	// owners maps each owner to the expiry of its lease.
	owners map[string]time.Time
	// admitted counts Runs, to order those with the same start time.
	admitted int64
	// deleted holds the IDs of the Runs that DeleteRun has removed most recently, oldest first.
	deleted []string
	files   memoryFiles
	// schedules is keyed by ID.
	schedules map[string]journal.StoredSchedule
}

// log holds the records of one Run.
type log struct {
	records   []journal.Record
	standing  journal.Standing
	changedAt time.Time
	// nth is the Run's position in admission order.
	nth          int64
	conversation string
	// totals, details and turns describe records[:counted].
	totals  runindex.Totals
	details runindex.Details
	turns   int64
	counted int
	// children holds the Runs of the sub-agents that this Run has called.
	children []*log
	// weight is the size of the Run's tree when the Run was added to Store.finished, or 0.
	weight int
	// feedback is keyed by author.
	feedback map[messages.Scope]journal.Feedback
}

var _ journal.Store = (*Store)(nil)

// provider lets Store embed a Provider without exporting a field.
type provider = storeext.Provider

// internal implements [storeext.Internal].
type internal struct {
	fallbacks
	*Store
	*totals.Memory
}

// fallbacks embeds NoInternal one level deeper than the other fields of internal, so that their methods take precedence.
type fallbacks struct{ storeext.NoInternal }

// New returns an empty store that retains the given number of finished Runs and evicts the
// oldest; 0 means 1000. Unfinished Runs are never evicted. The Runs of sub-agents count toward the number, and are
// evicted with their root.
func New(kept int) *Store {
	if kept <= 0 {
		kept = defaultKept
	}
	s := &Store{
		kept:      kept,
		runs:      map[string]*log{},
		owners:    map[string]time.Time{},
		files:     memoryFiles{},
		schedules: map[string]journal.StoredSchedule{},
	}
	s.provider = storeext.Provide(internal{Store: s, Memory: &totals.Memory{}}, nil)
	return s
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
	if err := s.files.apply(memories.Changes(records)); err != nil {
		return err
	}
	if !known {
		s.admitted++
		run.nth = s.admitted
		run.conversation = s.conversationOf(records[0])
		s.runs[runID] = run
		if started, _ := records[0].Entry.(journal.RunStarted); started.Parent != nil && s.runs[started.Parent.RunID] != nil {
			parent := s.runs[started.Parent.RunID]
			parent.children = append(parent.children, run)
		}
	}
	run.records = append(run.records, records...)
	memories.DropContent(run.records[expected:])
	if standing, changed := run.standing.After(records); changed {
		run.standing = standing
		run.changedAt = records[len(records)-1].At
		if standing.Status.Ended() && s.rootOf(run) == nil {
			s.retainFinished(run)
		}
	}
	return nil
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
		RunID:     l.records[0].RunID,
		Scope:     started.Scope,
		Spec:      started.Spec,
		Version:   started.Version,
		Standing:  l.standing,
		StartedAt: l.records[0].At,
		ChangedAt: l.changedAt,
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
		if tenant := run.started().Scope.Tenant; s.claimable(run.standing, now) && !slices.Contains(except, tenant) {
			found = append(found, journal.Orphan{RunID: id, Tenant: tenant})
		}
	}
	slices.SortFunc(found, s.byAge)
	turns := map[string]int{}
	seen := map[string]int{}
	for _, orphan := range found {
		seen[orphan.Tenant]++
		turns[orphan.RunID] = seen[orphan.Tenant]
	}
	slices.SortStableFunc(found, func(a, b journal.Orphan) int { return cmp.Compare(turns[a.RunID], turns[b.RunID]) })
	return found[:min(len(found), max(limit, 0))], nil
}

// claimable reports whether a Run needs an owner and has none with a valid lease.
func (s *Store) claimable(at journal.Standing, now time.Time) bool {
	switch at.Status {
	case journal.StatusRunning, journal.StatusCancelling:
		return !at.RetryAt.After(now) && !time.Now().Before(s.owners[at.Owner])
	case journal.StatusSuspended:
		expired := !at.ExpiresAt.IsZero() && !now.Before(at.ExpiresAt)
		retryIsDue := !at.RetryAt.IsZero() && !now.Before(at.RetryAt)
		return expired || retryIsDue
	default:
		return false
	}
}

// Owned returns the unfinished Runs of an owner, oldest first, even if its lease has expired. It returns none
// if owner is "".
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
