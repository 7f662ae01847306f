package sqljournal

import (
	"context"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/journal"
)

// movedReferences limits the references of each kind that one transaction moves to a document's keyed name. A list of
// tools may have one from every Run.
const movedReferences = 1000

// convertRow locks and converts the row with a primary key, unless it has been deleted or replaced by a sealed one.
// If isDone is false, the caller must commit and call it again.
func (s *Store) convertRow(ctx context.Context, tx Tx, column *sealedColumn, key []any) (isDone bool, _ error) {
	var value []byte
	boundTo := make([]string, len(column.boundTo))
	found := false
	query := `SELECT ` + strings.Join(append([]string{column.name}, column.boundTo...), ", ") + ` FROM ` + column.qualifiedTable() +
		column.whereRow() + s.db.Dialect().Pick("", ` FOR UPDATE`)
	err := tx.Query(ctx, func(row Row) error {
		found = true
		return row.Scan(append([]any{&value}, pointersTo(boundTo)...)...)
	}, query, key...)
	if err != nil || !found || s.sealing.isSealed(column, value) {
		return true, err
	}
	switch {
	case column == documentBody:
		return s.convertDocument(ctx, tx, key[0].(string), value)
	case column == runPreview:
		return true, s.convertRun(ctx, tx, key[0].(int64), string(value))
	case column == memoryLabels:
		return true, s.convertMemoryFile(ctx, tx, key)
	case column == noteValue:
		return true, s.convertNote(ctx, tx, key, value)
	case column.isText:
		return true, column.update(ctx, tx, key, s.sealing.sealText(column, string(value), boundTo...))
	default:
		return true, column.update(ctx, tx, key, s.sealing.seal(column, value, boundTo...))
	}
}

func (c *sealedColumn) update(ctx context.Context, tx Tx, key []any, value any) error {
	statement := `UPDATE ` + c.qualifiedTable() + ` SET ` + c.name + ` = $` + strconv.Itoa(len(key)+1) + c.whereRow()
	_, err := tx.Exec(ctx, statement, append(slices.Clip(key), value)...)
	return err
}

// convertRun seals what a Run's row and the search tables hold of its content.
func (s *Store) convertRun(ctx context.Context, tx Tx, id int64, preview string) error {
	var runID, metadata string
	if err := tx.Query(ctx, Into(&runID, &metadata), `SELECT run_id, metadata FROM psych_journal.runs WHERE id = $1`, id); err != nil {
		return err
	}
	// The thread is only in the first record. One corrupt Run must not stop the conversion.
	var started journal.RunStarted
	if _, err := s.eachRecord(ctx, tx, id, `AND seq = 1`, func(record journal.Stored) { _ = json.Unmarshal(record.Body, &started) }); err != nil {
		return err
	}
	if metadata != "" {
		_ = json.Unmarshal([]byte(metadata), &started.Metadata)
		metadata = s.sealing.sealText(runMetadata, metadata, runID)
	}
	rows := detailRows{sealing: s.sealing}
	rows.addStart(runID, &started)
	update := Statement{
		`UPDATE psych_journal.runs SET preview = $2, metadata = $3, search_text = '' WHERE id = $1`,
		[]any{id, s.sealing.sealText(runPreview, preview, runID), metadata},
	}
	return ExecAll(ctx, tx, slices.Concat(s.dropPlainDetails(id, &started), rows.statements(s.db.Dialect()), []Statement{update}))
}

// dropPlainDetails returns the statements that remove a Run's answer and unkeyed labels from the search tables, if the
// store is being converted.
func (s *Store) dropPlainDetails(id int64, started *journal.RunStarted) []Statement {
	if !s.sealing.isConverting() {
		return nil
	}
	statements := []Statement{{`UPDATE psych_journal.run_endings SET answer = '' WHERE run = $1`, []any{id}}}
	for _, label := range metadataLabels(started) {
		statements = append(statements, Statement{`DELETE FROM psych_journal.run_labels WHERE run = $1 AND label = $2`, []any{id, label}})
	}
	return statements
}

func (s *Store) convertMemoryFile(ctx context.Context, tx Tx, key []any) error {
	files, err := Collect(ctx, tx, s.scanMemoryFile, `SELECT `+memoryColumns+`, content FROM psych_journal.memory_files`+memoryLabels.whereRow(), key...)
	if err != nil {
		return err
	}
	// The row is updated in place, so that a concurrent statement that waits for it still finds it.
	stored, labels := s.sealing.sealMemoryFile(files[0])
	_, err = tx.Exec(ctx, `UPDATE psych_journal.memory_files SET path = $5, version = $6, labels = $7, content = $8`+memoryLabels.whereRow(),
		append(slices.Clip(key), stored.Path, stored.Version, labels, stored.Content)...)
	return err
}

func (s *Store) convertNote(ctx context.Context, tx Tx, key []any, value []byte) error {
	tenant, principal, name := key[0].(string), key[1].(string), key[2].(string)
	storedName := s.sealing.NoteName(name)
	sealed := s.sealing.seal(noteValue, value, tenant, principal, storedName)
	if storedName == name {
		return noteValue.update(ctx, tx, key, sealed)
	}
	var expires int64
	if err := tx.Query(ctx, Into(&expires), `DELETE FROM psych_journal.notes`+noteValue.whereRow()+` RETURNING expires_at`, key...); err != nil {
		return err
	}
	_, err := tx.Exec(ctx, `INSERT INTO psych_journal.notes (tenant, principal, name, value, expires_at) VALUES ($1, $2, $3, $4, $5)
		ON CONFLICT DO NOTHING`, tenant, principal, storedName, sealed, expires)
	return err
}

// convertUnknownOutcomes converts the notes that keep a write with an unknown outcome from being repeated. Their names
// change, and a process must find them from its first call on. They are few, because they expire after an hour.
func (s *Store) convertUnknownOutcomes(ctx context.Context, tx Tx) error {
	now := time.Now()
	latest := now.Add(2 * max(inventory.LostWrite.Lifetime, inventory.ClientUnknown.Lifetime))
	keys, err := Collect(ctx, tx, func(row Row) ([]any, error) {
		key := make([]any, len(noteValue.primaryKey))
		return key, row.Scan(pointersTo(key)...)
	}, `SELECT tenant, principal, name FROM psych_journal.notes WHERE expires_at BETWEEN $1 AND $2 AND (name LIKE $3 OR name LIKE $4)`,
		now.UnixNano(), latest.UnixNano(), inventory.LostWrite.Name("%"), inventory.ClientUnknown.Name("%"))
	for _, key := range keys {
		if _, err := s.convertRow(ctx, tx, noteValue, key); err != nil {
			return err
		}
	}
	return err
}

// convertDocument stores a document under its keyed name, and moves its references there. Until the last one has moved,
// the document exists under both names, and each has all of its links.
func (s *Store) convertDocument(ctx context.Context, tx Tx, digest string, body []byte) (isDone bool, _ error) {
	// For the use of min, see deleteUnreferenced.
	var version string
	if err := tx.Query(ctx, Into(&version), `SELECT coalesce(min(version), '') FROM psych_journal.runs WHERE version >= $1`, digest); err != nil {
		return false, err
	}
	if version == digest {
		return true, documentBody.update(ctx, tx, []any{digest}, s.sealing.SealDocument(digest, body))
	}
	name := s.sealing.DocumentName(digest)
	err := ExecAll(ctx, tx, []Statement{
		{insertDocument, []any{name, s.sealing.SealDocument(name, body)}},
		{`INSERT INTO psych_journal.document_links SELECT CAST($2 AS TEXT), digest FROM psych_journal.document_links
			WHERE source = $1 ON CONFLICT DO NOTHING`, []any{digest, name}},
		{`INSERT INTO psych_journal.released_documents SELECT CAST($2 AS TEXT) FROM psych_journal.released_documents
			WHERE digest = $1 ON CONFLICT DO NOTHING`, []any{digest, name}},
	})
	if err != nil {
		return false, err
	}
	ofRuns, err := moveReferences[int64](ctx, tx, s.db.Dialect(), "run_documents", "run", digest, name)
	if err != nil {
		return false, err
	}
	ofDocuments, err := moveReferences[string](ctx, tx, s.db.Dialect(), "document_links", "source", digest, name)
	if err != nil || max(ofRuns, ofDocuments) == movedReferences {
		return false, err
	}
	return true, ExecAll(ctx, tx, []Statement{
		{`DELETE FROM psych_journal.document_links WHERE source = $1`, []any{digest}},
		{`DELETE FROM psych_journal.released_documents WHERE digest = $1`, []any{digest}},
		{`DELETE FROM psych_journal.documents WHERE digest = $1`, []any{digest}},
	})
}

// moveReferences makes up to movedReferences rows of a table refer to another name of a document, and returns their
// number. The parameter owner is the table's other column, which has the type T.
func moveReferences[T int64 | string](ctx context.Context, tx Tx, d Dialect, table, owner, from, to string) (int, error) {
	table = "psych_journal." + table
	// For the use of BETWEEN, see followUpsOfRun.
	owners, err := Collect(ctx, tx, Value[T], `SELECT `+owner+` FROM `+table+` WHERE digest BETWEEN $1 AND $1
		ORDER BY digest LIMIT `+strconv.Itoa(movedReferences), from)
	if len(owners) == 0 {
		return 0, err
	}
	moved := ` FROM ` + table + ` WHERE digest = $1 AND ` + owner + d.inList("$2")
	return len(owners), ExecAll(ctx, tx, []Statement{
		{`INSERT INTO ` + table + ` SELECT ` + owner + `, CAST($3 AS TEXT)` + moved + ` ON CONFLICT DO NOTHING`, []any{from, listArg(d, owners), to}},
		{`DELETE` + moved, []any{from, listArg(d, owners)}},
	})
}
