package sqljournal

import (
	"cmp"
	"context"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// hasWaitedInTurn is the SQL condition that a Run has recorded a wait since its current turn started. A running Run without
// such a record has no open wait.
const hasWaitedInTurn = `(SELECT type LIKE 'suspended%' FROM psych_journal.records
	WHERE run = runs.id AND (type LIKE 'suspended%' OR type LIKE 'turn_started%') ORDER BY seq DESC LIMIT 1)`

func (s internal) SearchWaiting(ctx context.Context, filter journal.Filter, user messages.Scope) ([]journal.RunInfo, error) {
	return s.searchInSlot(ctx, filter, func(ctx context.Context) ([]journal.RunInfo, error) { return s.searchWaiting(ctx, filter, user) })
}

func (s *Store) searchWaiting(ctx context.Context, filter journal.Filter, user messages.Scope) (found []journal.RunInfo, _ error) {
	limit := cmp.Or(filter.Limit, journal.DefaultLimit)
	if filter.Status == journal.StatusSuspended {
		filter.Limit = max(limit, minCandidates)
	}
	for after := ""; ; {
		candidates, err := s.waitingAfter(ctx, filter, user, after)
		if err != nil {
			return nil, err
		}
		kept, err := s.withoutLoginsOfOthers(ctx, candidates, user)
		if err != nil {
			return nil, err
		}
		found = append(found, kept...)
		if len(found) >= limit || len(candidates) < cmp.Or(filter.Limit, limit) {
			return found[:min(len(found), limit)], nil
		}
		after = candidates[len(candidates)-1].RunID
	}
}

// waitingAfter returns a page of the root Runs that may wait for user, oldest first. It starts after the Run with the ID
// after, unless that is "".
func (s *Store) waitingAfter(ctx context.Context, filter journal.Filter, user messages.Scope, after string) ([]journal.RunInfo, error) {
	q, err := s.newRunQuery(ctx, filter)
	if err != nil {
		return nil, err
	}
	q.where(`runs.kind <> 'child'`)
	if filter.Status == journal.StatusSuspended {
		isOwn := `(runs.tenant = ` + q.bind(user.Tenant) + ` AND runs.principal = ` + q.bind(user.Principal) + `)`
		q.where(`(runs.reason <> 'authorization' OR ` + isOwn + ` OR ` + hasSeveralWaits + `)`)
	} else {
		q.where(hasWaitedInTurn)
	}
	if after != "" {
		cursor := ` FROM psych_journal.runs WHERE run_id = ` + q.bind(after)
		q.where(`(` + q.startedAt + `, ` + q.id + `) > ((SELECT started_at` + cursor + `), (SELECT id` + cursor + `))`)
	}
	return Select(ctx, s.db, s.scanRunInfo, q.pageInOrder(s.runInfoColumns(), "ASC"), q.args...)
}
