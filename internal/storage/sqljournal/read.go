package sqljournal

import (
	"bytes"
	"context"
	"errors"
	"math"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/core/historycache"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/storage/journalformat"
	"github.com/psych-systems/psych-go/journal"
)

const (
	// pageRecords and pageBytes limit the number and the total size of the records that one call of [Store.ReadPage]
	// returns. The record that crosses pageBytes is still included.
	pageRecords = 256
	pageBytes   = 1 << 20
	// maxInline is the size of the largest body that a query returns before memory is reserved for it. Larger
	// bodies are read one at a time, each after its memory is reserved.
	maxInline = journalformat.MaxCompressed

	ofRun = `run = (SELECT id FROM psych_journal.runs WHERE run_id = $1)`
)

var _ journal.Pager = (*Store)(nil)

// Read implements [journal.Store.Read].
func Read(ctx context.Context, s *Store, runID string, after int64) ([]journal.Record, error) {
	records, _, err := s.read(ctx, runID, after, journal.DetailWhole, math.MaxInt32, math.MaxInt64)
	return records, err
}

// CheckSeq returns a [*journal.Conflict] unless the sequence number of a Run's last record equals the parameter
// expected.
func CheckSeq(ctx context.Context, s *Store, runID string, expected int64) error {
	seq, err := SelectValue[int64](ctx, s.db, `SELECT coalesce(max(seq), 0) FROM psych_journal.records WHERE `+ofRun, runID)
	if err == nil && seq != expected {
		return &journal.Conflict{RunID: runID, Expected: expected, Actual: seq}
	}
	return err
}

// ScanOrphan scans a Run's ID and tenant.
func ScanOrphan(row Row) (orphan journal.Orphan, err error) {
	err = row.Scan(&orphan.RunID, &orphan.Tenant)
	return orphan, err
}

// ReadPage implements [journal.Pager]. It charges what it reads to the context's memory account.
func (s *Store) ReadPage(ctx context.Context, runID string, after int64, detail journal.Detail) ([]journal.Record, bool, error) {
	return s.read(ctx, runID, after, detail, pageRecords, pageBytes)
}

func (s *Store) read(ctx context.Context, runID string, after int64, detail journal.Detail, maxRecords int, maxBytes int64) ([]journal.Record, bool, error) {
	if !Storable(runID) {
		return nil, false, ctx.Err()
	}
	for attempt := 1; ; attempt++ {
		r := &reader{Store: s, runID: runID, account: membudget.From(ctx), maxBytes: maxBytes, ahead: aheadFor(ctx, runID, attempt)}
		records, more, err := r.page(ctx, after, detail, maxRecords)
		// A record whose document is missing looks corrupt, but the Run may just have been deleted between the query
		// for its records and those for its documents. So read once more before reporting corruption.
		if _, corrupt := errors.AsType[*journal.Contradiction](err); !corrupt || attempt > 1 {
			return records, more, err
		}
	}
}

// reader holds the state for reading and decoding one page of a Run's records.
type reader struct {
	*Store
	runID   string
	account *membudget.Account
	// loaded counts the bytes of the records and documents that have been read. The page ends once it reaches maxBytes.
	loaded, maxBytes int64
	// definition is the document with the Run's Spec. It is fetched together with the first record if it is at most
	// maxInline bytes, and is otherwise zero.
	definition journal.Document
	// offer is the digest of the document that lists the tools of the page's first turn, so that it can be prefetched
	// with the history. It is "" if the page has no turn, or if only an outline is read.
	offer string
	// history holds the documents that loadHistory has prefetched, by stored name: the small messages of the history, and
	// the tool list whose digest is in the field offer.
	history map[string][]byte
	// prefetched holds the documents that were read together with the records, for a follow-up.
	prefetched prefetched
	// ahead lists the Runs that the caller reads together with this one. It is usually nil.
	ahead *runlog.ReadAhead
	// cached holds the messages of the Run's conversation that this process already has in memory, and need not read.
	cached cachedPrefix
	// beforeLarge is the memory account's usage just before the latest charge, so that the charge for a large
	// body can be refunded.
	beforeLarge int64
}

// row is a stored record as the query for a page returns it, with the size of its body. The body is nil if it is larger
// than maxInline, and must then be read separately.
type row struct {
	journal.StoredAt
	size int64
}

func (r *reader) page(ctx context.Context, after int64, detail journal.Detail, maxRecords int) (records []journal.Record, more bool, err error) {
	rows, more, err := r.rows(ctx, after, maxRecords)
	if err != nil {
		return nil, false, err
	}
	if detail != journal.DetailOutline {
		r.offer = firstOffer(rows)
	}
	decoder := journal.Decoder{
		Detail:   detail,
		Document: func(digest string) ([]byte, error) { return r.document(ctx, digest) },
		Size:     func(digest string) (int, error) { return r.documentSize(ctx, digest) },
		Keep:     func(document journal.Document) error { return r.keep(ctx, document) },
	}
	for _, row := range rows {
		if r.loaded >= r.maxBytes {
			return records, true, nil
		}
		stored, err := r.complete(ctx, row, detail)
		if err != nil {
			return nil, false, err
		}
		decoded, err := decoder.Log(r.runID, max(after, 0)+int64(len(records)), stored)
		if err != nil {
			return nil, false, err
		}
		r.cached.restore(&decoded[0])
		records = append(records, decoded...)
	}
	return records, more, nil
}

func firstOffer(rows []row) string {
	for _, row := range rows {
		if name, _, _ := strings.Cut(string(row.Type), "@"); journal.Type(name) == journal.TypeTurnStarted {
			return gjson.GetBytes(row.Body, "offer").Str
		}
	}
	return ""
}

const (
	recordColumns = `seq, at, type, length(body), CASE WHEN length(body) <= $4 THEN body END`
	pageOfRun     = ` FROM psych_journal.records WHERE ` + ofRun + ` AND seq > $2 ORDER BY seq LIMIT $3`
	versionOfRun  = `(SELECT version FROM psych_journal.runs WHERE run_id = $1)`

	selectRecords = HintIndexed + `SELECT ` + recordColumns + pageOfRun
	// selectFirstRecords also returns the Run's Version and Spec with the start record, which saves a round trip.
	selectFirstRecords = HintIndexed + `SELECT ` + recordColumns + `, CASE WHEN seq = 1 THEN ` + versionOfRun + ` ELSE '' END,
		CASE WHEN seq = 1 THEN (SELECT spec.body FROM psych_journal.documents AS spec
			WHERE digest = ` + versionOfRun + ` AND length(spec.body) <= $4) END` + pageOfRun
)

var errPageFull = errors.New("the page is full")

func (r *reader) rows(ctx context.Context, after int64, limit int) (rows []row, more bool, err error) {
	stored, err := r.rowsAhead(ctx)
	if err != nil {
		return nil, false, err
	}
	if len(stored) > 0 {
		return r.pageOf(stored, after, limit)
	}
	query := selectRecords
	if after <= 0 {
		query = selectFirstRecords
	}
	err = r.db.Read(ctx, func(ctx context.Context, q Querier) error {
		rows = nil
		var total int64
		add := func(result Row) error {
			if total >= r.maxBytes {
				return errPageFull
			}
			row, err := r.scanRow(result, after <= 0)
			if err == nil {
				err = r.open(&row)
			}
			rows = append(rows, row)
			total += int64(len(row.Body))
			return err
		}
		err := r.queryRecords(ctx, q, Query{Statement{query, []any{r.runID, after, limit, maxInline}}, add})
		more = errors.Is(err, errPageFull)
		if more {
			return nil
		}
		return err
	})
	return rows, more || len(rows) == limit, err
}

// pageOf is like [reader.rows] for a Run whose records have been read ahead.
func (r *reader) pageOf(stored []row, after int64, limit int) (rows []row, more bool, err error) {
	var total int64
	for _, row := range stored {
		if row.Seq <= after {
			continue
		}
		if total >= r.maxBytes || len(rows) == limit {
			return rows, true, nil
		}
		row.Body = bytes.Clone(row.Body) // the decoded record may keep it
		if err := r.open(&row); err != nil {
			return nil, false, err
		}
		rows = append(rows, row)
		total += int64(len(row.Body))
	}
	return rows, false, nil
}

// open decrypts and expands the body of a row, if it has one.
func (r *reader) open(row *row) (err error) {
	if row.size <= maxInline {
		row.Body, err = r.sealing.OpenRecord(r.runID, row.Seq, row.Body)
	}
	row.size = max(row.size, int64(len(row.Body)))
	return err
}

func (r *reader) scanRow(result Row, withDefinition bool) (row row, err error) {
	if !withDefinition {
		err = result.Scan(&row.Seq, &row.At, (*string)(&row.Type), &row.size, &row.Body)
		return row, err
	}
	var definition journal.Document
	err = result.Scan(&row.Seq, &row.At, (*string)(&row.Type), &row.size, &row.Body, &definition.Digest, &definition.Body)
	if err == nil && len(definition.Body) > 0 {
		definition.Body, err = r.sealing.openDocument(definition.Digest, definition.Body)
		r.definition = definition
	}
	return row, err
}

// complete converts a row to the form that the decoder takes: a one-element slice, with the format tag removed from the
// record's type. It charges the body to the memory account, and reads the body if it was too large for the page's
// query. If the record refers to a history, and detail includes histories, it also prefetches that history's messages.
func (r *reader) complete(ctx context.Context, row row, detail journal.Detail) (_ []journal.StoredAt, err error) {
	stored := []journal.StoredAt{row.StoredAt}
	if err := journalformat.Untag(r.runID, stored); err != nil {
		return nil, err
	}
	record := &stored[0]
	if row.size <= maxInline {
		err = r.charge(ctx, row.size)
	} else {
		record.Body, err = r.largeBody(ctx, row, detail == journal.DetailOutline && record.Type == journal.TypeToolCallFinished)
	}
	if err == nil && record.Type == journal.TypeRunStarted && detail == journal.DetailAbridged {
		r.cached = findCached(historycache.From(ctx), record.Body)
	}
	hasHistory := record.Type == journal.TypeRunStarted || record.Type == journal.TypeHistoryJoined
	wantsHistory := detail == journal.DetailWhole || detail == journal.DetailAbridged
	if err == nil && hasHistory && wantsHistory {
		err = r.loadHistory(ctx, record.Body)
	}
	return stored, err
}

// largeBody reads a body that exceeds maxInline. The caller sets outline for a tool_call_finished record whose result
// text is not needed. largeBody then returns only the first 4,096 bytes, if they hold all the fields before the result.
func (r *reader) largeBody(ctx context.Context, row row, outline bool) ([]byte, error) {
	if err := r.charge(ctx, row.size); err != nil { // even for a prefix, SQLite loads the whole value
		return nil, err
	}
	read := func(column string) ([]byte, error) {
		return SelectValue[[]byte](ctx, r.db, `SELECT `+column+` FROM psych_journal.records WHERE `+ofRun+` AND seq = $2`, r.runID, row.Seq)
	}
	if r.sealing != nil { // a part of a sealed body cannot be decrypted
		stored, err := read(`body`)
		if stored == nil {
			return nil, err
		}
		return r.sealing.OpenRecord(r.runID, row.Seq, stored)
	}
	if outline {
		if prefix, err := read(`substr(body, 1, 4096)`); err != nil || strings.Contains(string(prefix), `,"result":`) {
			r.account.RefundTo(r.beforeLarge)
			return prefix, err
		}
	}
	return read(`body`)
}

// charge reserves memory for a body of the given size and its decoded form. It blocks until the memory account
// has capacity.
func (r *reader) charge(ctx context.Context, size int64) error {
	r.loaded += size
	r.beforeLarge = r.account.Used()
	return r.account.Charge(ctx, size*membudget.Copies)
}
