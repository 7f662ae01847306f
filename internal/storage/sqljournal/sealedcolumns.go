package sqljournal

import (
	"strconv"
	"strings"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/storage/journalformat"
	"github.com/psych-systems/psych-go/journal"
)

// sealedColumn is a column whose values a store with a content key encrypts.
type sealedColumn struct {
	table, name string
	isText      bool
	// primaryKey lists the columns by which a conversion pages through the table.
	primaryKey []string
	// boundTo lists the SQL expressions for the arguments with which [Sealing.seal] identifies a row.
	boundTo []string
	// exempt, if set, is the SQL condition for the rows that stay readable. ROW stands for the table.
	exempt string
}

const runIDOfRow = `coalesce((SELECT run_id FROM psych_journal.runs WHERE id = run), '')`

var (
	recordBody = &sealedColumn{
		table:      "records",
		name:       "body",
		primaryKey: []string{"run", "seq"},
		boundTo:    []string{runIDOfRow, `CAST(seq AS TEXT)`},
	}
	runPreview = &sealedColumn{table: "runs", name: "preview", isText: true, primaryKey: []string{"id"}}
	// A Run without metadata has "" in this column.
	runMetadata  = &sealedColumn{table: "runs", name: "metadata", isText: true}
	documentBody = &sealedColumn{
		table:      "documents",
		name:       "body",
		primaryKey: []string{"digest"},
		exempt:     `substr(ROW.digest, 1, 5) = '` + skillPrefix + `'`,
	}
	memoryLabels  = &sealedColumn{table: "memory_files", name: "labels", primaryKey: []string{"tenant", "principal", "name", "path"}}
	memoryContent = &sealedColumn{table: "memory_files", name: "content"}
	noteValue     = &sealedColumn{
		table:      "notes",
		name:       "value",
		primaryKey: []string{"tenant", "principal", "name"},
		exempt:     `ROW.tenant = '' AND ROW.name = '` + inventory.DataKey.Name() + `'`,
	}
	feedbackComment = &sealedColumn{
		table:      "run_feedback",
		name:       "comment",
		isText:     true,
		primaryKey: []string{"run", "tenant", "principal"},
		boundTo:    []string{runIDOfRow, "tenant", "principal"},
	}
	scheduleBody  = &sealedColumn{table: "schedules", name: "body", primaryKey: []string{"id"}, boundTo: []string{"id", "tenant", "principal"}}
	deliveryEvent = &sealedColumn{table: "webhook_outbox", name: "event", isText: true, primaryKey: []string{"tenant", "id"}, boundTo: []string{"id"}}
)

// leadingColumns has one sealed column of each table that has any. A row's other columns are sealed together with it, so
// it shows whether the row has been converted.
var leadingColumns = []*sealedColumn{runPreview, recordBody, documentBody, memoryLabels, noteValue, feedbackComment, scheduleBody, deliveryEvent}

func (c *sealedColumn) place(row []string) []string { return append([]string{c.table, c.name}, row...) }

func (c *sealedColumn) qualifiedTable() string { return "psych_journal." + c.table }

// isExempt returns the SQL condition that the row with the given name stays readable.
func (c *sealedColumn) isExempt(row string) string {
	if c.exempt == "" {
		return "FALSE"
	}
	return "(" + strings.ReplaceAll(c.exempt, "ROW", row) + ")"
}

func (c *sealedColumn) damaged(problem string) error {
	return failure.New(failure.KindInternal, "a value in the store's column "+c.table+"."+c.name+" "+problem+
		", so it was damaged or written without the content key; delete it, or restore a backup", storeext.ErrDamaged)
}

// SealRecord returns the stored form of a record's body, which may be compressed.
func (k *Sealing) SealRecord(runID string, seq int64, body []byte) []byte {
	if k == nil {
		return body
	}
	return k.seal(recordBody, body, runID, strconv.FormatInt(seq, 10))
}

// OpenRecord reverses [Sealing.SealRecord], and expands the body. It fails with [*journal.Contradiction], as the decoder
// does for any other damage.
func (k *Sealing) OpenRecord(runID string, seq int64, stored []byte) ([]byte, error) {
	if k == nil {
		return journalformat.Expand(stored), nil
	}
	body, err := k.open(recordBody, stored, runID, strconv.FormatInt(seq, 10))
	if err != nil {
		return nil, &journal.Contradiction{RunID: runID, Seq: seq, Why: "it was not encrypted for this place with the store's key"}
	}
	return journalformat.Expand(body), nil
}

// damagedText replaces a text that listings only display, if it cannot be decrypted. An error would fail the whole page.
const damagedText = "[damaged: this text cannot be decrypted]"

// openStart decrypts a Run's values of [runPreview] and [runMetadata] in place. If either is damaged, the preview becomes
// damagedText. The Run's records have their own copies.
func (k *Sealing) openStart(runID string, preview, metadata *string) {
	var previewErr, metadataErr error
	*preview, previewErr = k.openText(runPreview, *preview, runID)
	if *metadata != "" {
		*metadata, metadataErr = k.openText(runMetadata, *metadata, runID)
	}
	if metadataErr != nil {
		*metadata = ""
	}
	if previewErr != nil || metadataErr != nil {
		*preview = damagedText
	}
}

// NoteName returns the name under which a note is stored. The names of some kinds contain a digest of a call's arguments
// or of an image, which would confirm a guess, so that part is keyed. A stored name is returned unchanged.
func (k *Sealing) NoteName(name string) string {
	if k == nil {
		return name
	}
	last := strings.LastIndexByte(name, '/') + 1
	switch {
	case !hasKeyedName(name), strings.HasPrefix(name[last:], keyedMark):
		return name
	case strings.HasPrefix(name, inventory.ScaledImage.Name("")):
		return inventory.ScaledImage.Name(k.keyed("note", name))
	default:
		return name[:last] + k.keyed("note", name)
	}
}

// hasKeyedName reports whether a note is of a kind whose names [Sealing.NoteName] keys.
func hasKeyedName(name string) bool {
	for _, prefix := range keyedNotePrefixes {
		if strings.HasPrefix(name, prefix) {
			return true
		}
	}
	return false
}

var keyedNotePrefixes = []string{inventory.ScaledImage.Name(""), inventory.LostWrite.Name(""), inventory.ClientUnknown.Name("")}
