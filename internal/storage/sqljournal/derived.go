package sqljournal

import (
	"encoding/json"

	"github.com/psych-systems/psych-go/internal/storage/runindex"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/group"
)

// Tracked is the value that this version writes to the column records.tracked. It shows that the writer has also stored
// the search data that schema 5 derives from a record. During an upgrade, older processes may still append records
// without that data. Their records have a lower value or none, and a trigger then queues the Run for the backfill.
const Tracked = `2`

// StartColumns lists the columns of the table runs that are derived from a Run's first record.
const StartColumns = `kind, conversation, client, preview, search_text, metadata`

// StartValues returns the values of [StartColumns], in that order, for the Run with the given first entry.
func StartValues(started *journal.RunStarted) [6]string {
	var metadata []byte
	if len(started.Metadata) > 0 {
		metadata, _ = json.Marshal(started.Metadata) // strings always encode
	}
	return [...]string{
		string(runindex.KindOf(started)), started.Conversation, runindex.Clean(started.Client),
		runindex.Preview(started.Input), runindex.SearchText(started.Input), string(metadata),
	}
}

// indexStatements returns the statements that update the search tables and the file quota's table for a group of
// appends. They must run after the appends' records have been written.
func indexStatements(s *Store, appends []*group.Append) []Statement {
	var statements []Statement
	var rows detailRows
	for _, pending := range appends {
		var details runindex.Details
		details.Add(pending.Records...)
		rows.add(pending.RunID, details)
		statements = append(statements, fileStatements(pending)...)
		if pending.First == nil {
			continue
		}
		rows.addStart(pending.RunID, pending.First)
		if pending.First.Conversation == "" && runindex.Parent(pending.First) != "" {
			statements = append(statements, Statement{
				`INSERT INTO psych_journal.unindexed_runs SELECT id FROM psych_journal.runs WHERE run_id = $1`, []any{pending.RunID},
			})
		}
	}
	if s.schema < 5 {
		rows.endings = nil // the migration queues every Run for addDetails
	}
	return append(statements, rows.statements(s.db.Dialect())...)
}

// Roots returns the digests of a record's top-level documents: those that none of the record's other documents
// references.
func Roots(record journal.Stored) []string {
	linked := map[string]bool{}
	for _, document := range record.Documents {
		for _, digest := range document.References {
			linked[digest] = true
		}
	}
	var roots []string
	for _, document := range record.Documents {
		if !linked[document.Digest] {
			roots = append(roots, document.Digest)
		}
	}
	return roots
}
