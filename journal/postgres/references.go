package postgres

import (
	"errors"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/psych-systems/psych-go/internal/storage/pgdatabase"
	"github.com/psych-systems/psych-go/internal/storage/sqljournal"
	"github.com/psych-systems/psych-go/journal"
)

// insertReferences records which documents the new records and documents need.
func (r *rows) insertReferences(commit *statements) {
	var runs, roots, sources, targets []string
	supplied := map[string]bool{}
	for _, row := range r.records {
		for _, record := range row.Records {
			for _, document := range record.Documents {
				supplied[document.Digest] = true
			}
			for _, digest := range sqljournal.Roots(record) {
				if offer, tracked := r.offers[row.RunID]; tracked && record.Type == journal.TypeTurnStarted {
					r.offers[row.RunID] = digest
					if offer == digest {
						continue
					}
				}
				runs = append(runs, row.RunID)
				roots = append(roots, r.sealing.AppendedName(row, digest))
			}
		}
	}
	// An abridged history refers to documents that are not part of the append. If such a document has just
	// been deleted, the link to it is skipped, so that the other appends of the group do not fail.
	var required []bool
	link := func(source, target string, isRequired bool) {
		sources = append(sources, source)
		targets = append(targets, target)
		required = append(required, isRequired)
	}
	for _, document := range r.documents {
		for _, digest := range document.References {
			link(document.name, r.sealing.DocumentName(digest), supplied[digest])
			if r.sealing.HasUnkeyedDocuments() {
				link(document.name, digest, false)
			}
		}
	}
	if len(runs) > 0 {
		commit.add(`INSERT INTO psych_journal.run_documents
			SELECT (SELECT id FROM psych_journal.runs WHERE run_id = added.run_id COLLATE "C"), digest
			FROM unnest((SELECT $1::text[]), (SELECT $2::text[])) AS added (run_id, digest) ON CONFLICT DO NOTHING`, runs, roots)
	}
	if len(sources) > 0 {
		commit.add(`INSERT INTO psych_journal.document_links SELECT source, target
			FROM unnest((SELECT $1::text[]), (SELECT $2::text[]), (SELECT $3::boolean[])) AS added (source, target, required)
			WHERE required OR (SELECT true FROM psych_journal.documents WHERE digest = target COLLATE "C") ON CONFLICT DO NOTHING`,
			sources, targets, required)
	}
}

// isStale reports whether a commit failed because the writer's caches were out of date: another
// process appended first, or a Run or document was deleted.
func isStale(err error) bool {
	const notNullViolation, foreignKeyViolation = "23502", "23503"
	response, ok := errors.AsType[*pgconn.PgError](err)
	refersToDeleted := ok && (response.Code == notNullViolation || response.Code == foreignKeyViolation)
	return pgdatabase.IsTaken(err) || refersToDeleted
}
