package memory

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/psych-systems/psych-go/internal/storage/runindex"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

var _ journal.FeedbackStore = (*Store)(nil)

// PutFeedback implements [journal.FeedbackStore].
func (s *Store) PutFeedback(ctx context.Context, feedback journal.Feedback) (bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	run := s.runs[feedback.RunID]
	if err := cmp.Or(ctx.Err(), runindex.CheckFeedback(feedback)); err != nil || run == nil {
		return false, err
	}
	if _, replaces := run.feedback[feedback.By]; !replaces && len(run.feedback) >= journal.MaxFeedbackPerRun {
		return true, journal.ErrFeedbackFull
	}
	if run.feedback == nil {
		run.feedback = map[messages.Scope]journal.Feedback{}
	}
	feedback.At = feedback.At.UTC()
	run.feedback[feedback.By] = feedback
	return true, nil
}

// RunFeedback implements [journal.FeedbackStore].
func (s *Store) RunFeedback(ctx context.Context, runID string) ([]journal.Feedback, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	run := s.runs[runID]
	if err := ctx.Err(); err != nil || run == nil {
		return nil, err
	}
	return slices.SortedFunc(maps.Values(run.feedback), func(a, b journal.Feedback) int {
		return cmp.Or(a.At.Compare(b.At), cmp.Compare(a.By.Tenant, b.By.Tenant), cmp.Compare(a.By.Principal, b.By.Principal))
	}), nil
}

// DeleteFeedback implements [journal.FeedbackStore].
func (s *Store) DeleteFeedback(ctx context.Context, runID string, by messages.Scope) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	run := s.runs[runID]
	if err := ctx.Err(); err != nil || run == nil {
		return err
	}
	delete(run.feedback, by)
	return nil
}

// FeedbackBy implements [journal.FeedbackStore].
func (s *Store) FeedbackBy(ctx context.Context, by messages.Scope, page string, limit int) (found []journal.Feedback, next string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	given := s.feedbackBy(by)
	for _, key := range slices.Sorted(maps.Keys(given)) {
		if feedback := given[key]; key > page && len(found) < limit && !isWithin(s.runs[feedback.RunID].started().Scope, by) {
			found = append(found, feedback)
			if len(found) == limit {
				next = key
			}
		}
	}
	return found, next, ctx.Err()
}

// DeleteFeedbackBy implements [journal.FeedbackStore].
func (s *Store) DeleteFeedbackBy(ctx context.Context, by messages.Scope, limit int) (deleted int64, err error) {
	if err := ctx.Err(); err != nil {
		return 0, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, feedback := range s.feedbackBy(by) {
		if deleted < int64(limit) {
			delete(s.runs[feedback.RunID].feedback, feedback.By)
			deleted++
		}
	}
	return deleted, nil
}

// feedbackBy returns an author's feedback, under keys that sort by principal and then in the order of the Runs.
func (s *Store) feedbackBy(by messages.Scope) map[string]journal.Feedback {
	given := map[string]journal.Feedback{}
	for _, run := range s.runs {
		for author, feedback := range run.feedback {
			if isWithin(author, by) {
				given[fmt.Sprintf("%s\x00%020d", author.Principal, run.nth)] = feedback
			}
		}
	}
	return given
}

// isWithin reports whether scope is the given user, or belongs to the given tenant if that has no principal.
func isWithin(scope, outer messages.Scope) bool {
	return scope.Tenant == outer.Tenant && accepts(outer.Principal, scope.Principal)
}

func (l *log) feedbackCounts() (counts journal.FeedbackCounts) {
	for _, feedback := range l.feedback {
		if feedback.Score > 0 {
			counts.Positive++
		} else {
			counts.Negative++
		}
	}
	return counts
}

func (l *log) hasScore(score int) bool {
	counts := l.feedbackCounts()
	return (score > 0 && counts.Positive > 0) || (score < 0 && counts.Negative > 0)
}
