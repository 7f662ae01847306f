package sqljournal

import (
	"context"
	"time"

	"github.com/psych-systems/psych-go/messages"
)

// DeleteNotes deletes at most limit of a scope's notes and returns their number. An empty principal
// selects the whole tenant, and an empty tenant the expired notes of all tenants.
func (s *Store) DeleteNotes(ctx context.Context, scope messages.Scope, limit int) (int64, error) {
	where, args := `tenant = $2 AND ($3 = '' OR principal = $3)`, []any{limit, scope.Tenant, scope.Principal}
	if scope.Tenant == "" {
		where, args = `expires_at <= $2`, []any{limit, time.Now().UnixNano()}
	}
	selected := ` FROM psych_journal.notes WHERE ` + where + ` LIMIT $1`
	if found, err := Select(ctx, s.db, Value[int], `SELECT 1`+selected, args...); len(found) == 0 {
		return 0, err
	}
	return Exec(ctx, s.db, `DELETE FROM psych_journal.notes WHERE (tenant, principal, name) IN (SELECT tenant, principal, name`+selected+`)`, args...)
}
