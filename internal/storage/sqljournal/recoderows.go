package sqljournal

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/storage/runindex"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// recoding describes how a [Recoder] converts the rows of one table.
type recoding struct {
	// context lists SQL expressions for what convert needs from other tables.
	context []string
	convert func(r *Recoder, row Cells) (keep bool)
}

const (
	selectStart  = `(SELECT body FROM psych_journal.records WHERE records.seq = 1 AND records.run = `
	fromFinished = ` FROM psych_journal.records WHERE records.run = run_endings.run AND type LIKE 'run_finished%' ORDER BY seq DESC LIMIT 1)`
)

// recodings has each table with a sealed or keyed column, or with one that an encrypted store leaves empty.
var recodings = map[string]recoding{
	"runs":    {[]string{selectStart + `runs.id)`}, (*Recoder).run},
	"records": {[]string{runIDOfRow}, (*Recoder).record},
	// The labels of tools are shorter than those of metadata, and need no record.
	"run_labels":         {[]string{runIDOfRow, `CASE WHEN length(label) >= 32 THEN ` + selectStart + `run_labels.run) END`}, (*Recoder).label},
	"run_endings":        {[]string{runIDOfRow, `(SELECT seq` + fromFinished, `(SELECT body` + fromFinished}, (*Recoder).ending},
	"run_feedback":       {[]string{runIDOfRow}, (*Recoder).feedback},
	"documents":          {nil, (*Recoder).document},
	"run_documents":      {nil, (*Recoder).reference},
	"document_links":     {nil, (*Recoder).link},
	"released_documents": {nil, (*Recoder).release},
	"memory_files":       {nil, (*Recoder).memoryFile},
	"notes":              {nil, (*Recoder).note},
	"schedules":          {nil, (*Recoder).schedule},
	"webhook_outbox":     {nil, (*Recoder).delivery},
}

// reseal converts the value of a column whose row has the same identity under each key. It returns false for a damaged value,
// and then leaves it unchanged.
func (r *Recoder) reseal(column *sealedColumn, row Cells, boundTo ...string) bool {
	if column.isText {
		text, err := r.sealing.openText(column, row.text(column.name), boundTo...)
		if err == nil {
			row.set(column.name, r.to.sealText(column, text, boundTo...))
		}
		return err == nil
	}
	plain, err := r.sealing.open(column, row.bytes(column.name), boundTo...)
	if err == nil {
		row.set(column.name, r.to.seal(column, plain, boundTo...))
	}
	return err == nil
}

// start decodes a Run's first record. If that is damaged, the result is empty, and [Recoder.record] reports it.
func (r *Recoder) start(runID string, stored any) *journal.RunStarted {
	var started journal.RunStarted
	body, _ := r.sealing.OpenRecord(runID, 1, asBytes(stored))
	_ = json.Unmarshal(body, &started)
	return &started
}

// run takes a damaged preview or damaged metadata from the first record, which has its own copy.
func (r *Recoder) run(row Cells) bool {
	runID := row.text("run_id")
	started := r.start(runID, row.context(0))
	if !r.reseal(runPreview, row, runID) {
		row.set("preview", r.to.sealText(runPreview, runindex.Preview(started.Input), runID))
	}
	if row.text("metadata") != "" && !r.reseal(runMetadata, row, runID) {
		row.set("metadata", r.to.storedMetadata(runID, started))
	}
	row.set("search_text", "")
	if r.to == nil {
		row.set("search_text", runindex.SearchText(started.Input))
	}
	return true
}

// record empties a damaged record, so that it stays unreadable. Without its row, the Run would repeat what the record describes.
func (r *Recoder) record(row Cells) bool {
	runID := asText(row.context(0))
	seq, _ := row.value("seq").(int64)
	if !r.reseal(recordBody, row, runID, strconv.FormatInt(seq, 10)) {
		r.lost(fmt.Sprintf("record %d of the Run %s", seq, runID))
		row.set("body", r.to.SealRecord(runID, seq, nil))
	}
	return true
}

// label omits a keyed label that the Run's first record does not explain, as when that is damaged.
func (r *Recoder) label(row Cells) bool {
	stored := row.text("label")
	if row.context(1) != nil {
		for _, digest := range metadataLabels(r.start(asText(row.context(0)), row.context(1))) {
			if stored == digest || stored == r.sealing.label(digest).digest {
				row.set("label", r.to.label(digest).digest)
				return true
			}
		}
	}
	return !strings.HasPrefix(stored, keyedMark)
}

func (r *Recoder) ending(row Cells) bool {
	var details runindex.Details
	if seq, isFinished := row.context(1).(int64); isFinished && r.to == nil {
		body, _ := r.sealing.OpenRecord(asText(row.context(0)), seq, asBytes(row.context(2))) // record reports damage
		details.Add(journal.Stored{Type: journal.TypeRunFinished, Body: body})
	}
	row.set("answer", details.Answer)
	return true
}

func (r *Recoder) feedback(row Cells) bool {
	boundTo := []string{asText(row.context(0)), row.text("tenant"), row.text("principal")}
	if !r.reseal(feedbackComment, row, boundTo...) {
		r.lost("a comment on the Run " + boundTo[0])
		row.set("comment", r.to.sealText(feedbackComment, damagedText, boundTo...))
	}
	return true
}

// rename replaces the stored name of a document in a column, and returns its digest. It returns "" for a document that the
// copy lacks.
func (r *Recoder) rename(row Cells, column string) (digest string) {
	digest = r.digests[row.text(column)]
	row.set(column, r.documentName(r.to, digest))
	return digest
}

// isFirst reports whether a converted row, which links an owner to a document, has not been written under the other name of a twin.
func (r *Recoder) isFirst(table string, owner any, digest string) bool {
	source, _ := owner.(string)
	if !r.twins[digest] && !r.twins[source] {
		return true
	}
	key := [3]any{table, owner, digest}
	wasWritten := r.written[key]
	r.written[key] = true
	return !wasWritten
}

func (r *Recoder) document(row Cells) bool {
	name := row.text("digest")
	body, err := r.sealing.unsealDocument(name, row.bytes("body"))
	if err != nil {
		r.lost("the document " + name)
		return false
	}
	digest := r.rename(row, "digest")
	row.set("body", r.to.SealDocument(row.text("digest"), body))
	return digest != "" && r.isFirst("documents", nil, digest)
}

func (r *Recoder) reference(row Cells) bool {
	digest := r.rename(row, "digest")
	return digest != "" && r.isFirst("run_documents", row.value("run"), digest)
}

func (r *Recoder) link(row Cells) bool {
	source := r.rename(row, "source")
	digest := r.rename(row, "digest")
	return source != "" && digest != "" && r.isFirst("document_links", source, digest)
}

func (r *Recoder) release(row Cells) bool {
	digest := r.rename(row, "digest")
	return digest != "" && r.isFirst("released_documents", nil, digest)
}

func (r *Recoder) memoryFile(row Cells) bool {
	scope := messages.Scope{Tenant: row.text("tenant"), Principal: row.text("principal")}
	file, err := r.sealing.openMemoryFile(journal.MemoryFile{
		MemoryKey: journal.MemoryKey{Scope: scope, Name: row.text("name"), Path: row.text("path")},
		Version:   row.text("version"),
		Content:   row.bytes("content"),
	}, row.bytes("labels"))
	if err != nil {
		r.lost(fmt.Sprintf("a file in the memory %q of %s/%s", row.text("name"), scope.Tenant, scope.Principal))
		return false
	}
	stored, labels := r.to.sealMemoryFile(file)
	row.set("path", stored.Path)
	row.set("version", stored.Version)
	row.set("labels", labels)
	row.set("content", stored.Content)
	return true
}

func (r *Recoder) note(row Cells) bool {
	tenant, principal, stored := row.text("tenant"), row.text("principal"), row.text("name")
	if tenant == "" && stored == inventory.DataKey.Name() {
		return false
	}
	name := stored
	if hasKeyedName(stored) {
		if name = r.noteNames[stored]; name == "" {
			return false
		}
	}
	value, err := r.sealing.open(noteValue, row.bytes("value"), tenant, principal, stored)
	if err != nil {
		r.lost(fmt.Sprintf("the note %q of %s/%s", stored, tenant, principal))
		return false
	}
	name = r.to.NoteName(name)
	row.set("name", name)
	row.set("value", r.to.seal(noteValue, value, tenant, principal, name))
	return true
}

func (r *Recoder) schedule(row Cells) bool {
	isReadable := r.reseal(scheduleBody, row, row.text("id"), row.text("tenant"), row.text("principal"))
	if !isReadable {
		r.lost("the schedule " + row.text("id"))
	}
	return isReadable
}

func (r *Recoder) delivery(row Cells) bool {
	isReadable := r.reseal(deliveryEvent, row, row.text("id"))
	if !isReadable {
		r.lost("the webhook event " + row.text("id"))
	}
	return isReadable
}
