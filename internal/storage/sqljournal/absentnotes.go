package sqljournal

import (
	"context"
	"time"

	"github.com/psych-systems/psych-go/internal/storage/groupcommit"
)

// FindNotes returns the appends for which one of the [groupcommit.Append.AbsentNotes] exists.
func FindNotes(ctx context.Context, s *Store, q Querier, appends []*groupcommit.Append) (found []*groupcommit.Append, err error) {
	var queries []Query
	for _, pending := range appends {
		for _, note := range pending.AbsentNotes {
			statement := Statement{s.db.Dialect().selectNote(), []any{note.Scope.Tenant, note.Scope.Principal, s.sealing.NoteName(note.Name), time.Now().UnixNano()}}
			queries = append(queries, Query{statement, func(Row) error {
				found = append(found, pending)
				return nil
			}})
		}
	}
	if len(queries) == 0 {
		return nil, nil
	}
	err = QueryAll(ctx, q, queries...)
	return found, err
}
