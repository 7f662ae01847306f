package sqljournal

import (
	"context"
	"math"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/core/excerpt"
	"github.com/psych-systems/psych-go/journal"
)

const insertDocument = `INSERT INTO psych_journal.documents (digest, body) VALUES ($1, $2) ON CONFLICT DO NOTHING`

// ReadDocument implements [journal.Pager]. It does not charge the document's size to the context's memory
// account; the caller must do that.
func (s *Store) ReadDocument(ctx context.Context, digest string) ([]byte, error) {
	return documentValue(ctx, s, s.scanDocument, `body`, digest)
}

// scanDocument returns the body of a row with a document's stored name and body.
func (s *Store) scanDocument(row Row) ([]byte, error) {
	_, body, err := s.sealing.scanDocument(row)
	return body, err
}

// scanDocument scans a document's stored name and its body, which may be NULL.
func (k *Sealing) scanDocument(row Row) (name string, body []byte, err error) {
	if err := row.Scan(&name, &body); err != nil {
		return "", nil, err
	}
	body, err = k.openDocument(name, body)
	return name, body, err
}

// documentValue selects a document's stored name and further columns, whose placeholders refer to args. It fails with
// [*journal.UnknownDocument] if there is no such row.
func documentValue[T any](ctx context.Context, s *Store, scan func(Row) (T, error), columns, digest string, args ...any) (value T, err error) {
	where, args := s.sealing.whereDocument(digest, args...)
	found, err := Select(ctx, s.db, scan, `SELECT digest, `+columns+` FROM psych_journal.documents`+where, args...)
	if len(found) > 0 {
		return found[0], nil
	}
	if err == nil {
		err = &journal.UnknownDocument{Digest: digest}
	}
	return value, err
}

// PartSize implements [storeext.Internal].
func (s internal) PartSize(ctx context.Context, digest string) (int, error) {
	return s.documentSize(ctx, digest)
}

func (s *Store) documentSize(ctx context.Context, digest string) (int, error) {
	return documentValue(ctx, s, func(row Row) (size int, err error) {
		var name string
		err = row.Scan(&name, &size)
		return s.sealing.documentSize(name, size), err
	}, `length(body)`, digest)
}

// sized holds a document's size and body. The body is nil if it exceeds maxInline, because memory must be
// reserved before such a body is read.
type sized struct {
	size int64
	body []byte
}

func (r *reader) document(ctx context.Context, digest string) ([]byte, error) {
	if r.cached.reach(digest) {
		return []byte(placeholder), nil
	}
	if body, ok := r.sealing.findDocument(r.history, digest); ok {
		r.beforeLarge = r.account.Used()
		return body, nil
	}
	if body, ok := r.sealing.findDocument(r.prefetched.bodies, digest); ok {
		return body, r.charge(ctx, int64(len(body)))
	}
	if digest == r.definition.Digest && r.definition.Body != nil {
		return r.definition.Body, r.charge(ctx, int64(len(r.definition.Body)))
	}
	if body := r.sharedDocument(digest); body != nil {
		return body, r.charge(ctx, int64(len(body)))
	}
	body, err := r.queryDocument(ctx, digest)
	if err == nil {
		r.share(digest, body)
	}
	return body, err
}

// queryDocument reads a document, and charges it to the memory account.
func (r *reader) queryDocument(ctx context.Context, digest string) ([]byte, error) {
	found, err := documentValue(ctx, r.Store, func(row Row) (result sized, err error) {
		var name string
		if err := row.Scan(&name, &result.size, &result.body); err != nil {
			return sized{}, err
		}
		result.body, err = r.sealing.openDocument(name, result.body)
		result.size = max(result.size, int64(len(result.body)))
		return result, err
	}, `length(body), CASE WHEN length(body) <= $1 THEN body END`, digest, maxInline)
	if err == nil {
		err = r.charge(ctx, found.size)
	}
	if err != nil || found.size <= maxInline {
		return found.body, err
	}
	return r.ReadDocument(ctx, digest)
}

// loadHistory prefetches the history that a run_started or history_joined record refers to. The parameter start is that
// record's body. Each message is a separate document, which the decoder would otherwise fetch with a query of its own.
// loadHistory puts them in r.history, usually with one query. It omits the messages that this process has cached, and
// those larger than maxInline.
func (r *reader) loadHistory(ctx context.Context, start []byte) error {
	last := gjson.GetBytes(start, "last_message").Str
	if last == "" || last == r.cached.last {
		return nil
	}
	if err := r.prefetchHistories(ctx); err != nil || r.prefetched.hasHistory(r.sealing, last, r.cached.last) {
		return err
	}
	total, err := r.queryHistory(ctx, last, pageBytes)
	if err == nil {
		err = r.charge(ctx, total)
	}
	if err == nil && total > pageBytes {
		_, err = r.queryHistory(ctx, last, math.MaxInt64)
	}
	return err
}

// queryHistory fills r.history with up to limit bytes of documents: a history's messages, and the tool list r.offer.
// The parameter last is the digest of the history's last message. Documents larger than maxInline are skipped, and
// total is the size of all the others. If total exceeds limit, r.history is incomplete.
//
// The caller must charge the total to the memory account. Charging can block, and doing so here would hold a database
// connection.
func (r *reader) queryHistory(ctx context.Context, last string, limit int64) (total int64, err error) {
	step := linksOfChain(r.db.Dialect())
	name := r.sealing.DocumentName
	roots := `$1, $3`
	args := []any{name(last), maxInline, name(r.offer), name(r.cached.last)}
	if r.sealing.HasUnkeyedDocuments() {
		roots += `, $5, $6`
		args = append(args, last, r.offer)
	}
	err = r.db.Read(ctx, func(ctx context.Context, q Querier) error {
		r.history = map[string][]byte{}
		total = 0
		return q.Query(ctx, func(row Row) error {
			name, body, err := r.sealing.scanDocument(row)
			total += int64(len(body))
			if len(body) > 0 && total <= limit {
				r.history[name] = body
			}
			return err
		}, `WITH RECURSIVE chain (digest) AS (
				SELECT digest FROM psych_journal.documents WHERE digest IN (`+roots+`) UNION SELECT links.digest FROM chain CROSS JOIN `+step+`
				WHERE chain.digest <> $4)
			SELECT digest, (SELECT body FROM psych_journal.documents WHERE digest = chain.digest AND length(body) <= $2)
			FROM chain WHERE digest <> $4 AND digest NOT LIKE '%-%'`, args...) // only parts and results have a prefix
	})
	return total, err
}

// linksOfChain returns the right side of a join that pairs each digest of the table "chain" with the digests that its document
// refers to, under the alias "links". OFFSET 0 makes PostgreSQL follow each link with an index lookup. Otherwise it would
// plan a hash join for each step of a recursive query.
func linksOfChain(d Dialect) string {
	return d.Pick(`psych_journal.document_links AS links ON source = chain.digest`,
		`LATERAL (SELECT digest FROM psych_journal.document_links WHERE source = chain.digest OFFSET 0) AS links`)
}

// keep stores the full text of a tool result as a document of the Run. Older formats stored even long results inside
// their records. When the decoder shortens such a result to an excerpt, it calls keep, so that the full text can be
// fetched by its digest later. The record is not changed, so older versions can still read it.
func (r *reader) keep(ctx context.Context, document journal.Document) error {
	const isKept = `SELECT 1 FROM psych_journal.run_documents WHERE ` + ofRun + ` AND digest = $2`
	name := r.sealing.DocumentName(document.Digest)
	kept, err := Select(ctx, r.db, Value[int], isKept, r.runID, name)
	if err == nil && len(kept) == 0 {
		err = r.maintain(ctx, func(ctx context.Context, tx Tx) error {
			ids, err := Collect(ctx, tx, Value[int64], `SELECT id FROM psych_journal.runs WHERE run_id = $1`, r.runID)
			if len(ids) == 0 {
				return err
			}
			return ExecAll(ctx, tx, []Statement{
				{insertDocument, []any{name, r.sealing.SealDocument(name, document.Body)}},
				{`INSERT INTO psych_journal.run_documents VALUES ($1, $2) ON CONFLICT DO NOTHING`, []any{ids[0], name}},
			})
		})
	}
	r.account.RefundTo(r.beforeLarge + excerpt.MaxWhole*membudget.Copies)
	return err
}
