package memory

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/psych-systems/psych-go/internal/storage/runindex"
	"github.com/psych-systems/psych-go/journal"
)

var _ journal.Grouper = (*Store)(nil)

// group accumulates a [journal.Group].
type group struct {
	journal.Group

	key       runindex.GroupKey
	durations runindex.Durations
}

// Groups implements [journal.Grouper].
func (s *Store) Groups(ctx context.Context, filter journal.Filter, by journal.Grouping) ([]journal.Group, error) {
	filter, err := runindex.GroupFilter(filter, by)
	if err := cmp.Or(ctx.Err(), err); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	runs, err := s.search(filter)
	if err != nil {
		return nil, err
	}
	groups := map[runindex.GroupKey]*group{}
	for _, run := range runs {
		started := run.started()
		key := runindex.GroupKey{started.Scope.Tenant, started.Scope.Principal}
		if by == journal.ByVersion {
			key = (runindex.GroupKey{started.Spec, started.Version})
			if started.Draft {
				continue
			}
		}
		if groups[key] == nil {
			groups[key] = &group{Group: journal.Group{LastRunAt: run.records[0].At.UTC()}, key: key, durations: runindex.Durations{}}
		}
		groups[key].add(run)
	}
	sorted := slices.SortedFunc(maps.Values(groups), func(a, b *group) int {
		order := cmp.Or(cmp.Compare(b.Cost, a.Cost), cmp.Compare(b.Tokens, a.Tokens))
		if by == journal.ByVersion {
			order = b.LastRunAt.Compare(a.LastRunAt)
		}
		return cmp.Or(order, slices.Compare(a.key[:], b.key[:]))
	})
	var found []journal.Group
	for _, group := range sorted[:min(len(sorted), filter.Limit)] {
		group.key.Name(&group.Group, by)
		group.P50MS, group.P95MS = group.durations.Percentiles()
		found = append(found, group.Group)
	}
	return found, nil
}

// add adds a Run that is older than those added before.
func (g *group) add(run *log) {
	info := run.info()
	g.FirstRunAt = info.StartedAt.UTC()
	g.Runs++
	g.Feedback.Positive += info.Feedback.Positive
	g.Feedback.Negative += info.Feedback.Negative
	if runindex.Failed(info) {
		g.Failed++
	}
	if info.Status.Ended() {
		g.Finished++
		g.Turns += run.turns
		g.durations.Add(info.DurationMS, 1)
	}
	g.addSpend(run)
}

// addSpend adds the usage of a Run and its descendants.
func (g *group) addSpend(run *log) {
	run.index()
	total := journal.Spend{Tokens: g.Tokens, Cost: g.Cost}.Add(journal.Spend{Tokens: run.totals.Tokens, Cost: run.totals.Cost})
	g.Tokens = total.Tokens
	g.Cost = total.Cost
	for _, child := range run.children {
		g.addSpend(child)
	}
}
