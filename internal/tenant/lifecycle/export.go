package lifecycle

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/base/secretname"
	"github.com/psych-systems/psych-go/internal/base/visible"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/mcp/oauthgrant"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
)

const exportPage = 100

// Writer writes the lines of an export. After an error it writes nothing and returns that error.
type Writer struct {
	// Reader decides which of the models' reasoning the export includes. It must be set before Runs are written.
	Reader *runstore.SpecReader

	out     io.Writer
	encoder *json.Encoder
	lines   int
	err     error
	// definitions holds the digests of the tool definitions that were written.
	definitions map[string]bool
	// sources is the result of [Manager.storedSources] for the current page of Runs.
	sources map[string]bool
}

// NewWriter writes the first line of an export. All lines have JSON escapes for control and invisible characters.
func NewWriter(out io.Writer, scope messages.Scope) *Writer {
	out = visible.JSONWriter{To: out}
	w := &Writer{out: out, encoder: json.NewEncoder(out), definitions: map[string]bool{}}
	w.encoder.SetEscapeHTML(false)
	w.Line("export", object{"format": 1, "scope": scope, "at": time.Now().UTC()})
	return w
}

type object = map[string]any

// Line writes one line.
func (w *Writer) Line(kind string, data any) {
	w.lines++
	if w.err == nil {
		w.err = w.encoder.Encode(struct {
			Type string `json:"type"`
			Data any    `json:"data"`
		}{kind, data})
	}
}

// list writes one export line that holds count messages of a Run. It calls the message function for one
// message at a time, so that they need not all be in memory.
func (w *Writer) list(kind, runID string, count int, message func(i int) (any, error)) {
	w.lines++
	id, _ := json.Marshal(runID) // a string always encodes
	var buffer bytes.Buffer
	fmt.Fprintf(&buffer, `{"type":%q,"data":{"messages":[`, kind)
	encoder := json.NewEncoder(&buffer)
	encoder.SetEscapeHTML(false)
	for i := 0; i < count && w.err == nil; i++ {
		var value any
		value, w.err = message(i)
		if w.err == nil {
			w.err = encoder.Encode(value)
		}
		if w.err != nil {
			return
		}
		buffer.Truncate(buffer.Len() - len("\n"))
		if i < count-1 {
			buffer.WriteByte(',')
		} else {
			fmt.Fprintf(&buffer, `],"run_id":%s}}`+"\n", id)
		}
		_, w.err = buffer.WriteTo(w.out)
	}
}

// Sections maps the steps of an export to the functions that write them.
type Sections map[inventory.ExportStep]func(context.Context, messages.Scope, *Writer) error

// Export writes the sections that the inventory lists for a Scope, followed by the "end" line. The caller supplies
// the sections of the resources that the admin API manages.
func (m *Manager) Export(ctx context.Context, scope messages.Scope, w *Writer, administered Sections) error {
	sections := Sections{
		inventory.ExportGrants:     m.exportGrants,
		inventory.ExportUsage:      m.exportUsage,
		inventory.ExportUserUsage:  m.exportUserUsage,
		inventory.ExportTotals:     m.exportTotals,
		inventory.ExportDeliveries: m.exportDeliveries,
		inventory.ExportNotes:      m.exportNotes,
		inventory.ExportRuns:       m.exportRuns,
		inventory.ExportFiles:      m.exportFiles,
		inventory.ExportMemory:     m.exportMemory,
		inventory.ExportSchedules:  m.exportSchedules,
		inventory.ExportFeedback:   m.exportFeedback,
	}
	maps.Copy(sections, administered)
	for _, step := range inventory.Export(scope) {
		if err := sections[step](ctx, scope, w); err != nil {
			return err
		}
	}
	w.Line("end", object{"lines": w.lines + 1})
	return w.err
}

func (m *Manager) exportGrants(ctx context.Context, scope messages.Scope, w *Writer) error {
	grants, err := oauthgrant.List(ctx, m.Tokens, ownerOf(scope))
	for _, g := range grants {
		w.Line("grant", object{
			"id":          g.ID,
			"scope":       g.Scope,
			"url":         secretname.Address(g.URL),
			"issuer":      secretname.Mask(g.Issuer, g.URL),
			"scopes":      g.Scopes,
			"obtained_at": g.ObtainedAt,
		})
	}
	return err
}

func (m *Manager) exportUsage(ctx context.Context, scope messages.Scope, w *Writer) error {
	if !m.Features.Has.Ledger {
		return nil
	}
	totals, err := m.Features.Ledger.Usage(ctx, journal.UsageQuery{Tenant: scope.Tenant, GroupBy: []string{"day", "spec", "model"}})
	for _, total := range totals {
		w.Line("usage", total)
	}
	return err
}

func (m *Manager) exportDeliveries(ctx context.Context, scope messages.Scope, w *Writer) error {
	for after := ""; w.err == nil; {
		page, err := m.Features.Outbox.Deliveries(ctx, scope, after, exportPage)
		if len(page) == 0 {
			return err
		}
		for _, delivery := range page {
			w.Line("webhook_event", delivery)
			after = delivery.ID
		}
	}
	return w.err
}

// exportNotes writes the notes whose rows name [inventory.ExportNotes]. Their values are JSON.
func (m *Manager) exportNotes(ctx context.Context, scope messages.Scope, w *Writer) error {
	for after := (journal.Note{}); w.err == nil; {
		page, err := m.Features.Notes.ListNotes(ctx, scope, after, exportPage)
		if len(page) == 0 {
			return err
		}
		for _, after = range page {
			if row, _ := inventory.OfNote(after.Name); row.Export.Applies(scope) {
				var value any = json.RawMessage(after.Value)
				if !json.Valid(after.Value) { // one corrupt note must not prevent the export
					value = string(after.Value)
				}
				w.Line("note", object{
					"scope":      after.Scope,
					"name":       after.Name,
					"value":      value,
					"expires_at": after.ExpiresAt,
				})
			}
		}
	}
	return w.err
}

// exportRuns writes all Runs of a Scope. It pages by start time rather than by Run ID, because the Run that
// serves as the cursor could be deleted during the export.
func (m *Manager) exportRuns(ctx context.Context, scope messages.Scope, w *Writer) error {
	filter := journal.Filter{Query: journal.Query{Tenant: scope.Tenant, Principal: scope.Principal}}
	written := map[string]bool{} // the Runs with the oldest start time so far
	for {
		filter.Limit = exportPage + len(written)
		page, err := m.Features.Searcher.Search(ctx, filter)
		if err == nil {
			w.sources, err = m.storedSources(ctx, page)
		}
		reading := runlog.WithReadAhead(ctx, runlog.IDs(page))
		for _, run := range page {
			if until := run.StartedAt.Add(time.Nanosecond); !until.Equal(filter.Until) {
				filter.Until = until
				clear(written)
			}
			if err == nil && !written[run.RunID] {
				written[run.RunID] = true
				err = m.exportRun(reading, run, w)
			}
		}
		if err != nil || len(page) < filter.Limit {
			return err
		}
	}
}

// storedSources returns a set of Runs for which [Manager.sourceDeleted] is false. It has most of those that the Runs of a page
// follow, which saves a query for each.
func (m *Manager) storedSources(ctx context.Context, page []journal.RunInfo) (map[string]bool, error) {
	followed, err := m.Features.Internal.FollowedRuns(ctx, runlog.IDs(page))
	sources := map[string]bool{}
	for _, id := range followed {
		sources[id] = true
	}
	for _, run := range page { // a custom store returns none
		if run.Status == journal.Status(journal.StateCompleted) {
			sources[run.RunID] = true
		}
	}
	return sources, err
}

// exportRun writes one Run. It keeps only one page of records, one message or one binary part in memory at a
// time.
func (m *Manager) exportRun(ctx context.Context, run journal.RunInfo, w *Writer) error {
	account := membudget.From(ctx)
	defer account.RefundTo(account.Used())
	var parts []model.Part
	filter := w.Reader.Filter(ctx, run.RunID)
	for record, err := range runlog.Each(ctx, m.Store, run.RunID, 0, journal.DetailJSON) {
		if err == nil {
			if record.Seq == 1 {
				w.Line("run", run)
			}
			w.Line("record", filter(record))
			parts, err = m.exportContext(ctx, record, parts, w)
		}
		if turn, ok := record.Entry.(journal.TurnStarted); ok && err == nil {
			err = m.exportDefinitions(ctx, turn, w)
		}
		if err != nil || w.err != nil {
			return m.unlessDeleted(ctx, run.RunID, err, w)
		}
	}
	written := map[string]bool{"": true}
	used := account.Used()
	for _, part := range parts {
		if written[part.Digest] {
			continue
		}
		data, err := runlog.Data(ctx, m.Store, part)
		if err != nil {
			return m.unlessDeleted(ctx, run.RunID, err, w)
		}
		written[part.Digest] = true
		if len(data) > 0 {
			w.Line("content", object{
				"run_id":     run.RunID,
				"digest":     part.Digest,
				"media_type": part.MediaType,
				"base64":     data,
			})
		}
		account.RefundTo(used)
	}
	return m.exportRunFeedback(ctx, run, w)
}

// exportDefinitions writes those of a turn's tool definitions that the export does not have yet.
func (m *Manager) exportDefinitions(ctx context.Context, turn journal.TurnStarted, w *Writer) error {
	account := membudget.From(ctx)
	used := account.Used()
	for _, digest := range turn.Definitions {
		if w.definitions[digest] {
			continue
		}
		body, err := runlog.Definitions(ctx, m.Store, turn, digest)
		if _, missing := errors.AsType[*journal.UnknownDocument](err); missing {
			continue // the Run was just deleted, or the store cannot read documents
		}
		if err != nil {
			return err
		}
		w.definitions[digest] = true
		w.Line("tools", object{"digest": digest, "definitions": json.RawMessage(body)})
		account.RefundTo(used)
	}
	return nil
}

// exportContext writes the conversation history and files in a record if they were imported, or if the earlier Run
// that they came from has been deleted. It returns parts with the record's binary parts and file contents appended.
func (m *Manager) exportContext(ctx context.Context, record journal.Record, parts []model.Part, w *Writer) ([]model.Part, error) {
	started, _ := record.Entry.(journal.RunStarted)
	joined, _ := record.Entry.(journal.HistoryJoined)
	parent := cmp.Or(started.Retries, started.Follows, joined.From)
	orphaned := started.Imported > 0 || (parent != "" && !started.Queued && m.sourceDeleted(ctx, parent, w))
	if finished, ok := record.Entry.(journal.ToolCallFinished); ok {
		parts = appendContents(parts, finished.Files)
	}
	if !orphaned && len(runlog.Parts(record)) == 0 {
		return parts, nil
	}
	account := membudget.From(ctx)
	defer account.RefundTo(account.Used())
	record, err := runlog.One(ctx, m.Store, record.RunID, record.Seq, journal.DetailAbridged)
	if err != nil {
		return nil, err
	}
	parts = appendBinaries(parts, runlog.Parts(record))
	started, _ = record.Entry.(journal.RunStarted)
	joined, _ = record.Entry.(journal.HistoryJoined)
	if files := slices.Concat(started.Files, joined.Files); orphaned && len(files) > 0 {
		w.Line("inherited_files", object{"run_id": record.RunID, "files": files})
		parts = appendContents(parts, files)
	}
	history := slices.Concat(started.History, joined.History)
	if !orphaned || len(history) == 0 {
		return parts, nil
	}
	used := account.Used()
	w.list("history", record.RunID, len(history), func(i int) (any, error) {
		account.RefundTo(used)
		message := history[i]
		parts = appendBinaries(parts, message.Parts)
		text, err := runlog.Text(ctx, m.Store, message)
		if message.Full != nil && len(message.Parts) > 0 {
			message.Parts = append([]model.Part{{Type: model.PartText, Text: text}}, message.Parts...)
		}
		message.Text = text
		message.Full = nil
		if !w.Reader.ReadsAll { // the Run that had the reasoning is deleted, so its Spec is unknown
			message.Parts = runstore.WithoutState(message.Parts)
		}
		return message, err
	})
	return parts, nil
}

func appendBinaries(binaries, parts []model.Part) []model.Part {
	return append(binaries, slices.DeleteFunc(slices.Clone(parts), func(part model.Part) bool { return part.Digest == "" })...)
}

// unlessDeleted returns err, or nil if the Run has been deleted in the meantime, which must not fail the
// export. An error in w takes precedence.
func (m *Manager) unlessDeleted(ctx context.Context, id string, err error, w *Writer) error {
	if w.err != nil || m.deleted(ctx, id, w) {
		return w.err
	}
	return err
}

// sourceDeleted reports whether the Run that gave its history to the follow-ups of a Run is missing from the store. That
// is the Run itself, unless it was withdrawn from a queue. A store error is recorded in w.
func (m *Manager) sourceDeleted(ctx context.Context, id string, w *Writer) bool {
	if w.sources[id] {
		return false
	}
	found, err := m.Store.Runs(ctx, journal.Query{RunID: id, Limit: 1})
	w.err = cmp.Or(w.err, err)
	if len(found) == 0 || found[0].Status == journal.Status(journal.StateCompleted) {
		return len(found) == 0
	}
	source, err := runstore.Predecessor(ctx, m.Store, id)
	w.err = cmp.Or(w.err, err)
	return source == nil
}

// deleted reports whether a Run is missing from the store. It records a store error in w, which fails the
// export.
func (m *Manager) deleted(ctx context.Context, id string, w *Writer) bool {
	found, err := m.Store.Runs(ctx, journal.Query{RunID: id, Limit: 1})
	w.err = cmp.Or(w.err, err)
	return len(found) == 0
}
