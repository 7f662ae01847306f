package sqljournal

import (
	"context"
	"math"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// One in putsPerSweep writes of notes also deletes up to expiredPerSweep expired ones. That keeps expired notes from
// accumulating in a program that never calls [Store.DeleteNotes].
const (
	putsPerSweep    = 16
	expiredPerSweep = 4 * putsPerSweep
)

// FromNote returns the FROM and WHERE clauses with which PostgreSQL finds one note. The arguments are SQL expressions.
//
// Given three equalities, PostgreSQL prefers the smaller index notes_by_tenant_expiry whenever it expects a tenant to have
// few notes, as it does for a new tenant or among many small ones. Each lookup then reads all notes of that tenant. Only the
// primary key provides the order of this subquery, so its plan does not depend on the statistics.
func FromNote(tenant, principal, name string) string {
	key := `(` + tenant + `, ` + principal + `, ` + name + `)`
	return ` FROM (SELECT * FROM psych_journal.notes WHERE (tenant, principal, name) >= ` + key + `
		ORDER BY tenant, principal, name LIMIT 1) AS notes WHERE (notes.tenant, notes.principal, notes.name) = ` + key
}

// selectNotePortably works on both databases, but on PostgreSQL it is quick only for a tenant that has few notes.
const selectNotePortably = `SELECT value FROM psych_journal.notes WHERE tenant = $1 AND principal = $2 AND name = $3 AND expires_at > $4`

// The subquery hides the tenant from the planner, which would expect no further notes after the last tenant that it knows.
var selectNotePostgres = `SELECT value` + FromNote(`(SELECT $1::text)`, `$2`, `$3`) + ` AND expires_at > $4`

// selectNote returns the query for the value of an unexpired note. $4 is the current time.
func (d Dialect) selectNote() string { return d.Pick(selectNotePortably, selectNotePostgres) }

// insertNote stores a note. The statements below complete it, and differ in what they do if the name has a note. $6 is the
// current time.
const (
	insertNote = `INSERT INTO psych_journal.notes (tenant, principal, name, value, expires_at) VALUES ($1, $2, $3, $4, $5)
		ON CONFLICT (tenant, principal, name) DO UPDATE SET `
	replaceNote = insertNote + `value = excluded.value, expires_at = excluded.expires_at`
	putNote     = replaceNote + ` WHERE notes.expires_at <= $6`
	// agreeOnNote rewrites an unexpired note unchanged, because RETURNING omits a row that was not written.
	agreeOnNote = insertNote + `value = CASE WHEN notes.expires_at <= $6 THEN excluded.value ELSE notes.value END,
		expires_at = CASE WHEN notes.expires_at <= $6 THEN excluded.expires_at ELSE notes.expires_at END RETURNING value`
)

// PutNote implements journal.NoteStore.
func (s *Store) PutNote(ctx context.Context, scope messages.Scope, name string, value []byte, ttl time.Duration) error {
	args := append(s.noteArguments(scope, name, value, ttl), time.Now().UnixNano())
	return s.writeNote(ctx, scope, Query{Statement: Statement{putNote, args}})
}

func (s internal) ReplaceNote(ctx context.Context, scope messages.Scope, name string, value []byte, ttl time.Duration) error {
	return s.writeNote(ctx, scope, Query{Statement: Statement{replaceNote, s.noteArguments(scope, name, value, ttl)}})
}

func (s internal) AgreeOnNote(ctx context.Context, scope messages.Scope, name string, value []byte, ttl time.Duration) (agreed []byte, err error) {
	args := append(s.noteArguments(scope, name, value, ttl), time.Now().UnixNano())
	err = s.writeNote(ctx, scope, Query{Statement{agreeOnNote, args}, Into(&agreed)})
	if err != nil {
		return nil, err
	}
	return s.openNote(scope, s.sealing.NoteName(name), agreed)
}

// noteArguments returns the arguments of insertNote.
func (s *Store) noteArguments(scope messages.Scope, name string, value []byte, ttl time.Duration) []any {
	expires := int64(math.MaxInt64)
	if ttl != 0 {
		expires = time.Now().Add(ttl).UnixNano()
	}
	name = s.sealing.NoteName(name)
	return []any{scope.Tenant, scope.Principal, name, s.sealing.seal(noteValue, value, scope.Tenant, scope.Principal, name), expires}
}

// openNote decrypts the value of the note with a stored name. It returns nil for nil, which stands for no value.
func (s *Store) openNote(scope messages.Scope, name string, stored []byte) ([]byte, error) {
	if stored == nil {
		return nil, nil
	}
	value, err := s.sealing.open(noteValue, stored, scope.Tenant, scope.Principal, name)
	if err != nil && strings.HasPrefix(name, inventory.Title.Name("")) {
		return []byte(`"` + damagedText + `"`), nil // a title is a JSON string
	}
	return value, err
}

// writeNote commits a query that stores a note. It includes a sweep in the store's first write, so that a short-lived
// program sweeps too.
func (s *Store) writeNote(ctx context.Context, scope messages.Scope, write Query) error {
	queries := []Query{write}
	if s.noteWrites.Add(1)%putsPerSweep == 1 {
		queries = append(queries, Query{Statement: Statement{s.deleteExpiredNotes(), []any{expiredPerSweep, time.Now().UnixNano()}}})
	}
	return ExecBatch(forTenant(ctx, scope.Tenant), s.db, queries...)
}

// Note implements journal.NoteStore.
func (s *Store) Note(ctx context.Context, scope messages.Scope, name string) ([]byte, error) {
	name = s.sealing.NoteName(name)
	stored, err := SelectValue[[]byte](ctx, s.db, s.db.Dialect().selectNote(), scope.Tenant, scope.Principal, name, time.Now().UnixNano())
	if err != nil {
		return nil, err
	}
	return s.openNote(scope, name, stored)
}

var (
	isScaledImage = `name LIKE '` + inventory.ScaledImage.Name("%") + `'`
	// listedValue selects a note's value in a listing. It omits scaled images, a page of which could fill the memory.
	listedValue = `CASE WHEN ` + isScaledImage + ` THEN NULL ELSE value END`
)

// scaledImageBytes returns the size of a tenant's unexpired scaled images.
func (s *Store) scaledImageBytes(ctx context.Context, tenant string) (int64, error) {
	return SelectValue[int64](ctx, s.db, `SELECT CAST(coalesce(sum(length(value)), 0) AS BIGINT) FROM psych_journal.notes
		WHERE tenant = $1 AND `+isScaledImage+` AND expires_at > $2`, tenant, time.Now().UnixNano())
}

// ListNotes implements [journal.NoteLister].
func (s *Store) ListNotes(ctx context.Context, scope messages.Scope, after journal.Note, limit int) ([]journal.Note, error) {
	where := `tenant = $1 AND principal >= $2`
	if scope.Principal != "" {
		where = `tenant = $1 AND principal = $2`
	}
	if s.sealing != nil {
		where += ` AND NOT ` + noteValue.isExempt("notes")
	}
	return Select(ctx, s.db, func(row Row) (journal.Note, error) {
		note := journal.Note{Scope: scope}
		expires := int64(0)
		err := row.Scan(&note.Scope.Principal, &note.Name, &note.Value, &expires)
		if err != nil {
			return note, err
		}
		if expires != math.MaxInt64 {
			note.ExpiresAt = time.Unix(0, expires).UTC()
		}
		note.Value, err = s.openNote(note.Scope, note.Name, note.Value)
		return note, err
	}, `SELECT principal, name, `+listedValue+`, expires_at FROM psych_journal.notes WHERE `+where+`
		AND (principal, name) > ($3, $4) AND expires_at > $5 ORDER BY principal, name LIMIT $6`,
		scope.Tenant, scope.Principal, after.Scope.Principal, after.Name, time.Now().UnixNano(), limit)
}

// DeleteNotes deletes at most limit of a scope's notes and returns their number. An empty principal
// selects the whole tenant, and an empty tenant the expired notes of all tenants.
func (s *Store) DeleteNotes(ctx context.Context, scope messages.Scope, limit int) (int64, error) {
	if scope.Tenant == "" {
		now := time.Now().UnixNano()
		if found, err := Select(ctx, s.db, Value[int], `SELECT 1`+expiredNotes, 1, now); len(found) == 0 {
			return 0, err
		}
		return Exec(ctx, s.db, s.deleteExpiredNotes(), limit, now)
	}
	const selected = ` FROM psych_journal.notes WHERE tenant = $2 AND ($3 = '' OR principal = $3) LIMIT $1`
	if found, err := Select(ctx, s.db, Value[int], `SELECT 1`+selected, 1, scope.Tenant, scope.Principal); len(found) == 0 {
		return 0, err
	}
	return Exec(ctx, s.db, deleteSelectedNotes+selected+`)`, limit, scope.Tenant, scope.Principal)
}

const (
	deleteSelectedNotes = `DELETE FROM psych_journal.notes WHERE (tenant, principal, name) IN (SELECT tenant, principal, name`
	// deleteNotesByAddress uses no index, because PostgreSQL may choose the wrong one for a key; see [FromNote].
	deleteNotesByAddress = `DELETE FROM psych_journal.notes WHERE ctid = ANY(ARRAY(SELECT ctid`
	expiredNotes         = ` FROM psych_journal.notes WHERE expires_at <= $2 ORDER BY expires_at LIMIT $1`
)

// deleteExpiredNotes returns a statement that deletes up to $1 notes that have expired by $2. It skips locked notes,
// which may be another tenant's or about to be replaced.
func (s *Store) deleteExpiredNotes() string {
	return s.db.Dialect().Pick(deleteSelectedNotes+expiredNotes+`)`, deleteNotesByAddress+expiredNotes+` FOR UPDATE SKIP LOCKED))`)
}
