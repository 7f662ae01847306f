package sqljournal

import (
	"context"

	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/storage/groupcommit"
)

// fileStatements returns the statements that add the size of an append's files to its Run's row in run_file_bytes, from
// which the file quota is computed.
func fileStatements(pending *groupcommit.Append) []Statement {
	switch added := pending.Files; {
	case added.Counts:
		return []Statement{{`INSERT INTO psych_journal.run_file_bytes AS counted (run, run_id, tenant, principal, source, inherited, written)
			SELECT id, run_id, tenant, principal, $2, CAST($3 AS BIGINT), CAST($4 AS BIGINT) FROM psych_journal.runs WHERE run_id = $1
			ON CONFLICT (run) DO UPDATE SET source = excluded.source, inherited = excluded.inherited, written = counted.written + excluded.written`,
			[]any{pending.RunID, added.Source, added.Inherited, added.Written}}}
	case added.Written > 0:
		return []Statement{{`UPDATE psych_journal.run_file_bytes SET written = written + $2 WHERE run_id = $1`, []any{pending.RunID, added.Written}}}
	default:
		return nil
	}
}

// fileBytes returns the bytes of files that count towards a quota. owner is a tenant, or a tenant and a principal that
// [inventory.Owner] has joined. Files that a Run inherited from an earlier one count only after that earlier Run has
// been deleted, so that they are not counted twice.
func (s *Store) fileBytes(ctx context.Context, owner string) (int64, error) {
	tenant, principal, isPrincipal := inventory.SplitOwner(owner)
	if !Storable(tenant) || !Storable(principal) {
		return 0, nil
	}
	query := `SELECT CAST(COALESCE(sum(written + CASE
			WHEN inherited > 0 AND (SELECT 1 FROM psych_journal.run_file_bytes AS earlier WHERE earlier.run_id = counted.source) IS NULL
			THEN inherited ELSE 0 END), 0) AS BIGINT)
		FROM psych_journal.run_file_bytes AS counted WHERE inherited + written > 0 AND tenant = $1`
	args := []any{tenant}
	if isPrincipal {
		query += ` AND principal = $2`
		args = append(args, principal)
	}
	return SelectValue[int64](ctx, s.db, query, args...)
}
