package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/core/memories"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/storage/groupcommit"
	"github.com/psych-systems/psych-go/internal/storage/journalformat"
	"github.com/psych-systems/psych-go/internal/storage/runindex"
	"github.com/psych-systems/psych-go/internal/storage/sqlitefile"
	"github.com/psych-systems/psych-go/internal/storage/sqljournal"
	"github.com/psych-systems/psych-go/journal"
)

// maxCached limits the writer's caches of Runs and documents.
const maxCached = 1 << 16

const (
	addRun = `INSERT OR FAIL INTO runs (run_id, tenant, principal, spec, version, started_at, expires_at, ` + standingColumns + `, ` + sqljournal.StartColumns + `)
		VALUES (?, ?, ?, ?, ?, ?, 0, ` + standingValues + `, ?, ?, ?, ?, ?, ?, ?) ON CONFLICT DO NOTHING`
	findRun = `SELECT id, (SELECT coalesce(max(seq), 0) FROM records WHERE run = id) FROM runs WHERE run_id = ?`
	// updateRun takes the row ID and the fields of runindex.Totals.
	updateRun = `UPDATE OR FAIL runs SET tokens = tokens + ?2, cost = cost + ?3,
		outcome = iif(?4 = '', outcome, ?4), call_error = iif(?4 = '', call_error, ?5), run_error = ?6`
	addTotals   = updateRun + ` WHERE id = ?1`
	setStanding = updateRun + `, expires_at = 0, (` + standingColumns + `) = (` + standingValues + `, max(format, ?)) WHERE id = ?1`
	setStatus   = updateRun + `, status = ?, reason = '', expires_at = 0, suspended_until = 0, waits_for = '', retry_at = 0, changed_at = ? WHERE id = ?1`

	// largeBody is the body size at which a record gets its own INSERT statement. SQLite copies the rows of a
	// multi-row insert to a temporary table if the target has a trigger, as it does in an encrypted journal.
	largeBody = 2 << 10
)

// cachedRun holds a Run's row ID and last known sequence number. Other processes may have appended since.
type cachedRun struct {
	id  int64
	seq int64
	// agent is true if the Run is known not to be a gateway call.
	agent bool
}

// writer commits groups of appends, one at a time.
type writer struct {
	database
	features *features

	records, references, links bulkInsert
	// arguments is the buffer for one statement's arguments.
	arguments [32]any

	// runs and documents cache which Runs and documents the file contains. The caches are valid while the
	// column journal_schema.deletions equals the deletions field, and are cleared when they grow too large.
	runs      map[string]cachedRun
	documents map[string]bool
	deletions int64
}

func newWriter(file *sqlitefile.File, features *features) *writer {
	return &writer{
		database:  database{file: file},
		features:  features,
		runs:      map[string]cachedRun{},
		documents: map[string]bool{},
		// A failure rolls back the whole transaction anyway, so OR FAIL is safe, and it lets SQLite skip the
		// statement journal.
		records:    newBulkInsert(`INSERT OR FAIL INTO records (run, seq, at, type, body, tracked)`, `(?, ?, ?, ?, ?, `+sqljournal.Tracked+`)`),
		references: newBulkInsert(`INSERT OR IGNORE INTO run_documents`, `(?, ?)`),
		links:      newBulkInsert(`INSERT OR IGNORE INTO document_links`, `(?, ?)`),
	}
}

// commit is the store's [groupcommit.Commit].
func (w *writer) commit(appends []*groupcommit.Append) (refused []error, err error) {
	refused, err = w.try(appends)
	if sqlitefile.IsConstraint(err) {
		// Another process made the cache stale. Retry with an empty cache.
		refused, err = w.try(appends)
	}
	return refused, err
}

// try writes a group atomically.
func (w *writer) try(appends []*groupcommit.Append) (refused []error, err error) {
	// The context cannot be cancelled, because the driver would otherwise watch it for each statement. Waiting
	// for another process's lock still times out.
	ctx := context.Background()
	if len(w.runs) > maxCached || len(w.documents) > maxCached {
		w.clearCaches()
	}
	refused = make([]error, len(appends))
	again := false
	err = w.file.WriteBulk(ctx, func(ctx context.Context, raw *sql.Tx) error {
		tx := &session{conn: &cachedTx{tx: raw}}
		if err := sqljournal.VerifyDataKey(ctx, w.features, tx); err != nil {
			return err
		}
		deletions := w.deletions
		if err := tx.Query(ctx, sqljournal.Into(&w.deletions), `SELECT deletions FROM journal_schema`); err != nil {
			return err
		}
		if again || deletions != w.deletions {
			w.clearCaches()
		}
		again = true
		inserts := [...]*bulkInsert{&w.records, &w.references, &w.links}
		for _, insert := range inserts {
			insert.values = insert.values[:0]
		}
		versions, err := sqljournal.MemoryVersions(ctx, w.features, tx, appends)
		if err != nil {
			return err
		}
		withNotes, err := sqljournal.FindNotes(ctx, w.features, tx, appends)
		if err != nil {
			return err
		}
		accepted := make([]*groupcommit.Append, 0, len(appends))
		var changes []journal.MemoryChange
		for i, pending := range appends {
			refused[i] = w.append(ctx, tx, pending, versions, slices.Contains(withNotes, pending))
			if refused[i] == nil {
				accepted = append(accepted, pending)
				changes = append(changes, pending.Memory...)
			} else if !isConflict(refused[i]) {
				return refused[i]
			}
		}
		for _, insert := range inserts {
			if err := insert.flush(ctx, tx); err != nil {
				return err
			}
		}
		derived := sqljournal.Derive(w.features, accepted, changes)
		return sqljournal.ExecAll(ctx, tx, slices.Concat(derived.Independent, derived.Sequential))
	})
	if err != nil {
		w.clearCaches() // the caches describe rows that were rolled back
		return refused, err
	}
	for _, pending := range appends {
		if pending.Rests() {
			delete(w.runs, pending.RunID) // it may be suspended for days, and is looked up again then
		}
	}
	return refused, nil
}

func (w *writer) clearCaches() {
	clear(w.runs)
	clear(w.documents)
}

func isConflict(err error) bool {
	_, ofRun := errors.AsType[*journal.Conflict](err)
	return ofRun || memories.IsConflict(err) || errors.Is(err, storeext.ErrNoteExists)
}

// append prepares one append, or fails with a conflict and changes nothing. hasNote means that one of its
// AbsentNotes exists.
func (w *writer) append(ctx context.Context, tx *session, pending *groupcommit.Append, versions memories.Versions, hasNote bool) error {
	// For a new Run, a conflict must be found before its row is added.
	if hasNote && pending.First != nil {
		return storeext.ErrNoteExists
	}
	if len(pending.Memory) > 0 && pending.First != nil {
		if err := maps.Clone(versions).Accept(pending.Memory); err != nil {
			return err
		}
	}
	at, err := w.findOrAddRun(ctx, tx, pending)
	if err != nil {
		return err
	}
	if at.seq != pending.Expected {
		return pending.Conflict(at.seq)
	}
	if hasNote {
		return storeext.ErrNoteExists
	}
	if err := versions.Accept(pending.Memory); err != nil {
		return err
	}
	for i := range pending.Records {
		if err := w.addRecord(ctx, tx, at.id, pending, i); err != nil {
			return err
		}
	}
	at.seq = pending.Last()
	w.runs[pending.RunID] = at
	return w.update(ctx, tx, pending, at)
}

// addRecord adds the record with the index i of an append. The parameter run is the Run's row ID.
func (w *writer) addRecord(ctx context.Context, tx *session, run int64, pending *groupcommit.Append, i int) error {
	sealing := sqljournal.SealingOf(w.features)
	record := pending.Records[i]
	seq := pending.Expected + int64(i) + 1
	body := sealing.SealRecord(pending.RunID, seq, record.Body)
	if len(body) < largeBody {
		w.records.add(run, seq, record.At, pending.Types[i], body)
	} else if _, err := tx.Exec(ctx, w.records.statements[0], run, seq, record.At, pending.Types[i], body); err != nil {
		return err
	}
	for _, digest := range sqljournal.Roots(record) {
		w.references.add(run, sealing.AppendedName(pending, digest))
	}
	for _, document := range record.Documents {
		if w.documents[document.Digest] {
			continue
		}
		if err := w.addDocument(ctx, tx, sealing.AppendedName(pending, document.Digest), document); err != nil {
			return err
		}
		w.documents[document.Digest] = true
	}
	return nil
}

// findOrAddRun returns the Run's row ID and last sequence number. It inserts the Run's row if the Run is new.
func (w *writer) findOrAddRun(ctx context.Context, tx *session, pending *groupcommit.Append) (cachedRun, error) {
	seen, found := w.runs[pending.RunID]
	if found && seen.seq == pending.Expected {
		return seen, nil
	}
	if pending.First != nil {
		f := pending.First
		values := append(w.arguments[:0], pending.RunID, f.Scope.Tenant, f.Scope.Principal, f.Spec, f.Version, pending.Records[0].At)
		values = append(appendStanding(values, pending), journalformat.Current)
		for _, value := range sqljournal.SealingOf(w.features).StartValues(pending.RunID, f) {
			values = append(values, value)
		}
		added, err := tx.conn.ExecContext(ctx, addRun, values...)
		if err != nil {
			return cachedRun{}, err
		}
		if rows, err := added.RowsAffected(); err != nil || rows == 1 {
			id, idErr := added.LastInsertId()
			return cachedRun{id: id, agent: f.Client == ""}, errors.Join(err, idErr)
		}
	}
	var at cachedRun
	err := tx.Query(ctx, sqljournal.Into(&at.id, &at.seq), findRun, pending.RunID)
	// The query misses the records of this transaction, which are still buffered.
	at.seq = max(at.seq, seen.seq)
	return at, err
}

// addDocument stores a document under a name, with its links.
func (w *writer) addDocument(ctx context.Context, tx *session, name string, document journal.Document) error {
	sealing := sqljournal.SealingOf(w.features)
	body := sealing.SealDocument(name, document.Body)
	if _, err := tx.Exec(ctx, `INSERT INTO documents (digest, body) VALUES (?, ?) ON CONFLICT DO NOTHING`, name, body); err != nil {
		return err
	}
	for _, digest := range document.References {
		w.links.add(name, sealing.DocumentName(digest))
		if !sealing.HasUnkeyedDocuments() {
			continue
		}
		if _, err := tx.Exec(ctx, `INSERT OR IGNORE INTO document_links SELECT ?, digest FROM documents WHERE digest = ?`, name, digest); err != nil {
			return err
		}
	}
	return nil
}

// update writes the Run's scheduling state and totals with at most one statement.
func (w *writer) update(ctx context.Context, tx *session, pending *groupcommit.Append, at cachedRun) (err error) {
	var totals runindex.Totals
	totals.Add(pending.Records...)
	if at.agent {
		totals.Outcome = ""
		totals.CallError = ""
	}
	changed := pending.Changed && pending.First == nil
	if !changed && totals == (runindex.Totals{}) {
		return nil
	}
	values := append(w.arguments[:0], at.id, totals.Tokens, totals.Cost, totals.Outcome, totals.CallError, totals.RunError)
	switch {
	case !changed:
		_, err = tx.Exec(ctx, addTotals, values...)
	case pending.KeepsOwner:
		_, err = tx.Exec(ctx, setStatus, append(values, string(pending.Standing.Status), pending.ChangedAt())...)
	default:
		_, err = tx.Exec(ctx, setStanding, append(appendStanding(values, pending), journalformat.Column(pending.Standing.Status, pending.Types))...)
	}
	return err
}

const (
	standingColumns = `status, reason, owner, executor, suspended_until, waits_for, retry_at, changed_at, format`
	// standingValues lacks the format.
	standingValues = `?, ?, ?, ?, ?, ?, ?, ?`
)

// appendStanding appends the arguments of standingValues.
func appendStanding(values []any, pending *groupcommit.Append) []any {
	s := pending.Standing
	return append(values,
		string(s.Status), string(s.Reason), journalformat.OwnerColumn(s.Status), s.Owner, groupcommit.Nanoseconds(s.ExpiresAt),
		string(s.WaitsFor), groupcommit.Nanoseconds(s.RetryAt), pending.ChangedAt(),
	)
}

// bulkInsert buffers the rows of one table and inserts them with few statements.
type bulkInsert struct {
	// statements[i] inserts 1<<i rows.
	statements [6]string
	columns    int
	values     []any
}

func newBulkInsert(insert, row string) bulkInsert {
	b := bulkInsert{columns: strings.Count(row, "?")}
	for i := range b.statements {
		b.statements[i] = insert + " VALUES " + row + strings.Repeat(", "+row, 1<<i-1)
	}
	return b
}

func (b *bulkInsert) add(row ...any) { b.values = append(b.values, row...) }

func (b *bulkInsert) flush(ctx context.Context, tx *session) error {
	values := b.values
	for i, statement := range slices.Backward(b.statements[:]) {
		for n := b.columns << i; len(values) >= n; values = values[n:] {
			if _, err := tx.Exec(ctx, statement, values[:n]...); err != nil {
				return err
			}
		}
	}
	return nil
}
