package sqljournal

import (
	"encoding/json"
	"slices"

	"github.com/psych-systems/psych-go/internal/storage/groupcommit"
	"github.com/psych-systems/psych-go/internal/storage/runindex"
	"github.com/psych-systems/psych-go/journal"
)

// Tracked is the value that this version writes to the column records.tracked. It shows that the writer has also stored
// the search data that schema 5 derives from a record. A journal may still have the triggers of [HasNeedlessTriggers],
// which queue the Run for the backfill if a record has a lower value or none.
const Tracked = `2`

// StartColumns lists the columns of the table runs that are derived from a Run's first record.
const StartColumns = `kind, conversation, client, preview, search_text, metadata`

// StartValues returns the values of [StartColumns], in that order, for the Run with the given first entry.
func (k *Sealing) StartValues(runID string, started *journal.RunStarted) [6]string {
	metadata := k.storedMetadata(runID, started)
	var searchText string
	if k == nil {
		searchText = runindex.SearchText(started.Input)
	}
	preview := k.sealText(runPreview, runindex.Preview(started.Input), runID)
	return [...]string{string(runindex.KindOf(started)), started.Conversation, runindex.Clean(started.Client), preview, searchText, metadata}
}

// storedMetadata returns the value of the column [runMetadata].
func (k *Sealing) storedMetadata(runID string, started *journal.RunStarted) string {
	if len(started.Metadata) == 0 {
		return ""
	}
	encoded, _ := json.Marshal(started.Metadata) // strings always encode
	return k.sealText(runMetadata, string(encoded), runID)
}

// Derived holds the statements that update everything which is derived from a group of appends: the search tables, the
// usage totals, the file quota's table, the webhook outbox and the files under /memory. They belong in the appends' own
// transaction, after the rows in runs have been written.
type Derived struct {
	// Independent holds statements that need neither the new records nor each other's rows, and that change different
	// tables. They may be combined with the statement that adds the records.
	Independent []Statement
	// Sequential holds the statements that must follow those and the records, one after another.
	Sequential []Statement
}

// Derive returns the [Derived] statements of the accepted appends of a group. changes holds their changes to /memory, in the
// order in which they were accepted.
func Derive(s *Store, appends []*groupcommit.Append, changes []journal.MemoryChange) Derived {
	var sequential []Statement
	rows := detailRows{sealing: s.sealing}
	for _, pending := range appends {
		var details runindex.Details
		details.Add(pending.Records...)
		rows.addLabels(pending.RunID, details)
		if details.Finished && s.schema >= 5 { // the migration to schema 5 queues every Run for addDetails
			rows.endings = append(rows.endings, newEnding(pending.RunID, details.Answer, appends))
		}
		sequential = append(sequential, fileStatements(pending)...)
		if pending.First == nil {
			continue
		}
		rows.addStart(pending.RunID, pending.First)
		if pending.First.Conversation == "" && runindex.Parent(pending.First) != "" {
			sequential = append(sequential, Statement{
				`INSERT INTO psych_journal.unindexed_runs SELECT id FROM psych_journal.runs WHERE run_id = $1`, []any{pending.RunID},
			})
		}
	}
	return Derived{
		Independent: append(rows.statements(s.db.Dialect()), addUsage(s, appends)...),
		Sequential:  slices.Concat(sequential, s.addDeliveries(appends), s.memoryStatements(changes)),
	}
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
