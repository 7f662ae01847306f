package sqljournal

import (
	"context"
	"crypto/rand"
	"time"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

var _ journal.AdminStore = (*Store)(nil)

const (
	selectAdminRevision = `SELECT revision FROM psych_journal.admin_head WHERE id = 1`
	resourceColumns     = `revision, tenant, kind, principal, name, at, data`
	auditColumns        = `at, actor_tenant, actor_principal, action, tenant, target, detail`
)

// AdminRevision implements [journal.AdminStore].
func (s *Store) AdminRevision(ctx context.Context) (revision int64, err error) {
	return SelectValue[int64](ctx, s.db, selectAdminRevision)
}

// AdminHead returns the current revision of the admin resources, and the random ID of the latest call of
// [Store.WriteResources]. knownWrite is such an ID from an earlier call of AdminHead, and hasKnown reports whether the
// store still has that write.
//
// If hasKnown is false, the database may have lost writes, as after a failover. The revision alone cannot reveal that,
// because later writes reuse the lost revision numbers. They never reuse the IDs.
func (s *Store) AdminHead(ctx context.Context, knownWrite string) (revision int64, write string, hasKnown bool, err error) {
	err = ForEach(ctx, s.db, Into(&revision, &write, &hasKnown), `SELECT revision,
			coalesce((SELECT write_id FROM psych_journal.audit WHERE id = (SELECT max(id) FROM psych_journal.audit)), ''),
			EXISTS (SELECT 1 FROM psych_journal.audit WHERE write_id = $1) FROM psych_journal.admin_head WHERE id = 1`, knownWrite)
	return revision, write, hasKnown, err
}

// ResourceChanges implements [journal.AdminStore].
func (s *Store) ResourceChanges(ctx context.Context, after int64, limit int) ([]journal.Resource, error) {
	return Select(ctx, s.db, scanResource,
		`SELECT `+resourceColumns+` FROM psych_journal.admin_resources WHERE revision > $1 ORDER BY revision LIMIT $2`, after, limit)
}

// ResourceHistory implements [journal.AdminStore].
func (s *Store) ResourceHistory(ctx context.Context, key journal.ResourceKey, before int64, limit int) ([]journal.Resource, error) {
	return Select(ctx, s.db, scanResource, `SELECT `+resourceColumns+` FROM psych_journal.admin_history
		WHERE tenant = $1 AND kind = $2 AND principal = $3 AND name = $4 AND revision < $5 ORDER BY revision DESC LIMIT $6`,
		key.Tenant, key.Kind, key.Principal, key.Name, before, limit)
}

func scanResource(row Row) (r journal.Resource, err error) {
	var at int64
	err = row.Scan(&r.Revision, &r.Tenant, &r.Kind, &r.Principal, &r.Name, &at, &r.Data)
	r.At = time.UnixMicro(at).UTC()
	return r, err
}

// WriteResources implements [journal.AdminStore].
func (s *Store) WriteResources(ctx context.Context, audit journal.AuditRecord, resources ...journal.Resource) error {
	writeID := rand.Text()
	return s.db.Write(ctx, func(ctx context.Context, tx Tx) error {
		head, isNew, err := s.writeAudit(ctx, tx, writeID, audit)
		if err != nil || !isNew {
			return err
		}
		for _, r := range resources {
			head++
			if r.Revision != head {
				return journal.ErrStaleRevision
			}
			if err := writeResource(ctx, tx, r); err != nil {
				return err
			}
		}
		if err := pruneSometimes(ctx, tx, audit); err != nil {
			return err
		}
		_, err = tx.Exec(ctx, `UPDATE psych_journal.admin_head SET revision = $1 WHERE id = 1`, head)
		return err
	})
}

// writeAudit locks the revision of the admin resources, returns it, and adds a record to the audit log. If the response to
// a commit is lost, its transaction runs again with the same writeID. isNew is then false, and the caller must not apply
// its change a second time.
func (s *Store) writeAudit(ctx context.Context, tx Tx, writeID string, audit journal.AuditRecord) (head int64, isNew bool, err error) {
	if err := tx.Query(ctx, Into(&head), s.lockAdminRevision()); err != nil {
		return 0, false, err
	}
	insert := insertAudit(writeID, audit)
	inserted, err := tx.Exec(ctx, insert.SQL, insert.Args...)
	return head, inserted > 0, err
}

// lockAdminRevision returns the query for the revision, whose lock makes audit records commit in the order of their IDs.
func (s *Store) lockAdminRevision() string {
	return selectAdminRevision + s.db.Dialect().Pick("", " FOR UPDATE")
}

func insertAudit(writeID string, audit journal.AuditRecord) Statement {
	return Statement{
		`INSERT INTO psych_journal.audit (write_id, ` + auditColumns + `) VALUES ($1, $2, $3, $4, $5, $6, $7, $8) ON CONFLICT (write_id) DO NOTHING`,
		[]any{writeID, audit.At.UnixMicro(), audit.Actor.Tenant, audit.Actor.Principal, audit.Action, audit.Tenant, audit.Target, audit.Detail},
	}
}

func writeResource(ctx context.Context, tx Tx, r journal.Resource) error {
	const values = ` (` + resourceColumns + `) VALUES ($1, $2, $3, $4, $5, $6, $7)`
	args := []any{r.Revision, r.Tenant, r.Kind, r.Principal, r.Name, r.At.UnixMicro(), r.Data}
	_, err := tx.Exec(ctx, `INSERT INTO psych_journal.admin_resources`+values+` ON CONFLICT (tenant, kind, principal, name)
		DO UPDATE SET revision = excluded.revision, at = excluded.at, data = excluded.data`, args...)
	if err != nil || !r.Versioned {
		return err
	}
	if _, err := tx.Exec(ctx, `INSERT INTO psych_journal.admin_history`+values, args...); err != nil {
		return err
	}
	return pruneHistory(ctx, tx, r.ResourceKey)
}

// PurgeResources implements [journal.AdminStore].
func (s *Store) PurgeResources(ctx context.Context, kind string, scope messages.Scope, before int64, limit int) (int64, error) {
	where := `tenant = $1 AND kind = $2 AND revision < $3`
	args := []any{scope.Tenant, kind, before, limit}
	if scope.Principal != "" {
		where += ` AND principal = $5`
		args = append(args, scope.Principal)
	}
	for _, table := range []string{"psych_journal.admin_history", "psych_journal.admin_resources"} {
		removed, err := Exec(ctx, s.db, `DELETE FROM `+table+` WHERE revision IN (SELECT revision FROM `+table+` WHERE `+where+` LIMIT $4)`, args...)
		if err != nil || removed > 0 {
			return removed, err
		}
	}
	return 0, nil
}

// AuditRecords implements [journal.AdminStore].
func (s *Store) AuditRecords(ctx context.Context, tenant string, before int64, limit int) ([]journal.AuditRecord, error) {
	where := `id < $1`
	args := []any{before, limit}
	if tenant != "" {
		where += ` AND tenant = $3`
		args = append(args, tenant)
	}
	return Select(ctx, s.db, func(row Row) (r journal.AuditRecord, err error) {
		var at int64
		err = row.Scan(&r.ID, &at, &r.Actor.Tenant, &r.Actor.Principal, &r.Action, &r.Tenant, &r.Target, &r.Detail)
		r.At = time.UnixMicro(at).UTC()
		return r, err
	}, `SELECT id, `+auditColumns+` FROM psych_journal.audit WHERE `+where+` ORDER BY id DESC LIMIT $2`, args...)
}

// PurgeAudit implements [journal.AdminStore].
func (s *Store) PurgeAudit(ctx context.Context, tenant, exceptAction string, limit int) (int64, error) {
	return Exec(ctx, s.db, `DELETE FROM psych_journal.audit WHERE id IN
		(SELECT id FROM psych_journal.audit WHERE tenant = $1 AND action <> $2 LIMIT $3)`, tenant, exceptAction, limit)
}
