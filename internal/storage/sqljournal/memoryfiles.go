package sqljournal

import (
	"context"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/internal/core/memories"
	"github.com/psych-systems/psych-go/internal/storage/groupcommit"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

var _ journal.MemoryStore = (*Store)(nil)

const (
	memoryColumns = `tenant, principal, name, path, version, size, labels, run_id, updated_at`
	addMemoryFile = `INSERT INTO psych_journal.memory_files (` + memoryColumns + `, content) VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10)`
)

// removeMemoryVersion returns a statement of an append that deletes the version of a file which a change replaces.
//
// In PostgreSQL, it makes the transaction fail if that version no longer exists, because another transaction has
// replaced it since it was checked. To fail, it inserts a row that violates a NOT NULL constraint. The writer then checks
// the versions again, as it does when addMemoryFile finds that the file already exists.
func (s *Store) removeMemoryVersion(change journal.MemoryChange) Statement {
	from, args := s.sealing.ofMemoryFile(change.MemoryKey, change.Replaces)
	return Statement{s.db.Dialect().Pick(`DELETE`+from, `WITH removed AS (DELETE`+from+` RETURNING 1)
		INSERT INTO psych_journal.memory_files (tenant) SELECT NULL WHERE NOT EXISTS (SELECT FROM removed)`), args}
}

// memoryFileArgs returns the arguments of addMemoryFile.
func (s *Store) memoryFileArgs(file journal.MemoryFile) []any {
	file, labels := s.sealing.sealMemoryFile(file)
	if file.Content == nil {
		file.Content = []byte{} // nil would be NULL
	}
	return []any{
		file.Scope.Tenant, file.Scope.Principal, file.Name, file.Path, file.Version, file.Size, labels, file.RunID, file.UpdatedAt.UnixNano(), file.Content,
	}
}

// scanMemoryFile scans a row that has the columns in memoryColumns, followed by the file's content.
func (s *Store) scanMemoryFile(row Row) (file journal.MemoryFile, err error) {
	var labels []byte
	var updated int64
	err = row.Scan(&file.Scope.Tenant, &file.Scope.Principal, &file.Name, &file.Path, &file.Version, &file.Size, &labels, &file.RunID, &updated, &file.Content)
	if err != nil {
		return file, err
	}
	file.UpdatedAt = time.Unix(0, updated).UTC()
	return s.sealing.openMemoryFile(file, labels)
}

// selectMemoryListing returns the start of a query for [Store.scanMemoryFile] that omits the content.
func (s *Store) selectMemoryListing() string {
	return `SELECT ` + memoryColumns + `, CAST(NULL AS ` + s.db.Dialect().Pick("BLOB", "BYTEA") + `)`
}

// MemoryFile implements [journal.MemoryStore].
func (s *Store) MemoryFile(ctx context.Context, key journal.MemoryKey) (*journal.MemoryFile, error) {
	from, args := s.sealing.ofMemoryFile(key, "")
	found, err := Select(forTenant(ctx, key.Scope.Tenant), s.since(5), s.scanMemoryFile, HintIndexed+`SELECT `+memoryColumns+`, content`+from, args...)
	if len(found) == 0 {
		return nil, err
	}
	return &found[0], nil
}

// MemoryFiles implements [journal.MemoryStore].
func (s *Store) MemoryFiles(ctx context.Context, query journal.MemoryQuery) ([]journal.MemoryFile, error) {
	ctx = forTenant(ctx, query.Scope.Tenant)
	if s.sealing != nil {
		return s.listSealedMemory(ctx, query)
	}
	where := `principal >= $2`
	if !query.WholeTenant {
		where = `principal = $2`
	}
	return Select(ctx, s.since(5), s.scanMemoryFile, s.selectMemoryListing()+`
		FROM psych_journal.memory_files WHERE tenant = $1 AND `+where+` AND ($3 = '' OR name = $3) AND substr(path, 1, length($4)) = $4
		AND (principal, name, path) > ($5, $6, $7) ORDER BY principal, name, path LIMIT $8`,
		query.Scope.Tenant, query.Scope.Principal, query.Name, query.Prefix, query.After.Scope.Principal, query.After.Name, query.After.Path, query.Limit)
}

// MemoryUsage implements [journal.MemoryStore].
func (s *Store) MemoryUsage(ctx context.Context, scope messages.Scope) (files int, bytes int64, err error) {
	err = ForEach(forTenant(ctx, scope.Tenant), s.since(5), Into(&files, &bytes), `SELECT count(*), CAST(coalesce(sum(size), 0) AS BIGINT)
			FROM psych_journal.memory_files WHERE tenant = $1 AND principal = $2 AND size >= 0`, scope.Tenant, scope.Principal)
	return files, bytes, err
}

// countMemory returns the bytes of a tenant's files under /memory that count towards its quota. Each file counts as at
// least [memories.MinCountedBytes].
func (s *Store) countMemory(ctx context.Context, tenant string) (int64, error) {
	return SelectValue[int64](ctx, s.db, `SELECT CAST(coalesce(sum(CASE WHEN size > $2 THEN size ELSE $2 END), 0) AS BIGINT)
		FROM psych_journal.memory_files WHERE tenant = $1 AND size >= 0`, tenant, int64(memories.MinCountedBytes))
}

// ChangeMemory implements [journal.MemoryStore].
func (s *Store) ChangeMemory(ctx context.Context, change journal.MemoryChange) error {
	var statements []Statement
	if change.Replaces != "" {
		from, args := s.sealing.ofMemoryFile(change.MemoryKey, change.Replaces)
		statements = append(statements, Statement{`DELETE` + from, args})
	}
	if change.Version != "" {
		statements = append(statements, Statement{addMemoryFile + ` ON CONFLICT DO NOTHING`, s.memoryFileArgs(change.MemoryFile)})
	}
	return s.db.Write(forTenant(ctx, change.Scope.Tenant), func(ctx context.Context, tx Tx) error {
		// The primary key does not keep a sealed file from being added beside its plain form.
		if s.sealing.isConverting() && change.Version != "" {
			version, err := s.memoryVersion(ctx, tx, change.MemoryKey)
			if err != nil {
				return err
			}
			if version != change.Replaces {
				return &journal.MemoryConflict{Key: change.MemoryKey}
			}
		}
		for _, statement := range statements {
			affected, err := tx.Exec(ctx, statement.SQL, statement.Args...)
			if err != nil {
				return err
			}
			if affected == 0 {
				return &journal.MemoryConflict{Key: change.MemoryKey}
			}
		}
		return nil
	})
}

// DeleteMemory implements [journal.MemoryStore].
func (s *Store) DeleteMemory(ctx context.Context, scope messages.Scope, limit int) (int64, error) {
	const selected = ` FROM psych_journal.memory_files WHERE tenant = $2 AND ($3 = '' OR principal = $3) LIMIT $1`
	if found, err := Select(ctx, s.db, Value[int], `SELECT 1`+selected, 1, scope.Tenant, scope.Principal); len(found) == 0 {
		return 0, err
	}
	return Exec(ctx, s.db, `DELETE FROM psych_journal.memory_files WHERE (tenant, principal, name, path) IN
		(SELECT tenant, principal, name, path`+selected+`)`, limit, scope.Tenant, scope.Principal)
}

// MemoryVersions returns the current version of each file under /memory that one of the appends changes, or "" for a
// file that does not exist. The writer uses them to detect conflicting changes. If no append changes such a file, it
// sends no query.
func MemoryVersions(ctx context.Context, s *Store, q Querier, appends []*groupcommit.Append) (versions memories.Versions, err error) {
	for _, pending := range appends {
		for _, change := range pending.Memory {
			if _, known := versions[change.MemoryKey]; known {
				continue
			}
			version, err := s.memoryVersion(ctx, q, change.MemoryKey)
			if err != nil {
				return nil, err
			}
			if versions == nil {
				versions = memories.Versions{}
			}
			versions[change.MemoryKey] = version
		}
	}
	return versions, nil
}

// memoryVersion returns the current version of a file, or "".
func (s *Store) memoryVersion(ctx context.Context, q Querier, key journal.MemoryKey) (version string, _ error) {
	from, args := s.sealing.ofMemoryFile(key, "")
	if s.sealing == nil {
		err := q.Query(ctx, Into(&version), `SELECT version`+from, args...)
		return version, err
	}
	files, err := Collect(ctx, q, s.scanMemoryFile, s.selectMemoryListing()+from, args...)
	if len(files) == 0 {
		return "", err
	}
	return files[0].Version, nil
}

// memoryStatements returns the statements that apply changes to files under /memory. [memories.Versions.Accept] must
// have accepted the changes, in the order given. memoryStatements sorts the slice by file, so that all transactions
// lock files in the same order and cannot deadlock. The changes to one file keep their order.
func (s *Store) memoryStatements(changes []journal.MemoryChange) (statements []Statement) {
	slices.SortStableFunc(changes, func(a, b journal.MemoryChange) int { return memories.Compare(a.MemoryKey, b.MemoryKey) })
	for _, change := range changes {
		if change.Replaces != "" {
			statements = append(statements, s.removeMemoryVersion(change))
		}
		if change.Version != "" {
			statements = append(statements, Statement{addMemoryFile, s.memoryFileArgs(change.MemoryFile)})
		}
	}
	return statements
}
