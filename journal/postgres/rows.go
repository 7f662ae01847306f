package postgres

import (
	"cmp"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/psych-systems/psych-go/internal/storage/groupcommit"
	"github.com/psych-systems/psych-go/internal/storage/journalformat"
	"github.com/psych-systems/psych-go/internal/storage/sqljournal"
	"github.com/psych-systems/psych-go/journal"
)

// rows holds what one commit writes.
type rows struct {
	compressor *journalformat.Compressor
	sealing    *sqljournal.Sealing
	known      map[documentKey]struct{}
	// offers is the writer's cache of that name, which is cleared if the commit fails.
	offers map[string]string
	// server is the ID of the only server on which the commit may succeed.
	server int64
	// checksNotes means that the commit fails if one of the appends' AbsentNotes exists.
	checksNotes bool

	first     []*groupcommit.Append
	documents []namedDocument
	digests   []string
	records   []*groupcommit.Append
	standings map[string]standing
}

// namedDocument is a document with the name under which it is stored.
type namedDocument struct {
	journal.Document

	name string
}

// standing is a Run's scheduling state after a commit.
type standing struct {
	journal.Standing

	runID string
	// owner is nil if it does not change.
	owner     *string
	changedAt int64
	// format is 0 if it does not change.
	format int
}

func (r *rows) add(pending *groupcommit.Append) {
	r.records = append(r.records, pending)
	for _, record := range pending.Records {
		r.addDocuments(pending, record)
	}
	switch {
	case pending.First != nil:
		r.first = append(r.first, pending)
		delete(r.offers, pending.RunID)
		if pending.First.Client == "" && !pending.Rests() {
			r.offers[pending.RunID] = ""
		}
	case pending.Changed:
		delete(r.offers, pending.RunID)
		now := standing{
			Standing:  pending.Standing,
			runID:     pending.RunID,
			changedAt: pending.ChangedAt(),
			format:    r.standings[pending.RunID].format,
		}
		if pending.KeepsOwner {
			now.owner = r.standings[pending.RunID].owner
		} else {
			now.owner = &pending.Standing.Owner
			now.format = max(now.format, journalformat.Column(pending.Standing.Status, pending.Types))
		}
		r.standings[pending.RunID] = now
	}
}

// addDocuments adds those of a record's documents that are not known to be stored.
func (r *rows) addDocuments(pending *groupcommit.Append, record journal.Stored) {
	var added []journal.Document
	for _, document := range record.Documents {
		if _, known := r.known[keyOf(document.Digest)]; !known {
			added = append(added, document)
		}
	}
	r.compressor.CompressHistory(record, added)
	for _, document := range added {
		r.documents = append(r.documents, namedDocument{document, r.sealing.AppendedName(pending, document.Digest)})
	}
}

// queue adds the whole transaction to a batch, so that it takes one round trip. Most commits are a single statement.
func (r *rows) queue(batch *pgx.Batch, derived sqljournal.Derived) {
	slices.SortStableFunc(r.records, func(a, b *groupcommit.Append) int { return cmp.Compare(a.RunID, b.RunID) })
	// The later statements look up the new Runs and documents, so a statement of their own adds those.
	var referenced statements
	if len(r.first) > 0 {
		r.insertRuns(&referenced)
	}
	if len(r.documents) > 0 {
		r.insertDocuments(&referenced)
	}
	referenced.queue(batch)

	var commit statements
	r.insertRecords(&commit)
	r.insertReferences(&commit)
	r.updateRuns(&commit)
	commit = append(commit, derived.Independent...)
	if r.checksNotes {
		checkAbsentNotes(&commit, r.sealing, r.records)
	}
	commit.queue(batch)

	for _, statement := range derived.Sequential {
		batch.Queue(statement.SQL, statement.Args...)
	}
}

func (r *rows) insertRuns(commit *statements) {
	slices.SortFunc(r.first, func(a, b *groupcommit.Append) int { return cmp.Compare(a.RunID, b.RunID) })
	n := len(r.first)
	tenants := make([]string, n)
	principals := make([]string, n)
	specs := make([]string, n)
	versions := make([]string, n)
	standings := make([]standing, n)
	started := make([]int64, n)
	var derived [6][]string
	for i, pending := range r.first {
		for column, value := range r.sealing.StartValues(pending.RunID, pending.First) {
			derived[column] = append(derived[column], value)
		}
		tenants[i] = pending.First.Scope.Tenant
		principals[i] = pending.First.Scope.Principal
		specs[i] = pending.First.Spec
		versions[i] = pending.First.Version
		started[i] = pending.Records[0].At
		standings[i] = standing{
			Standing:  pending.Standing,
			runID:     pending.RunID,
			owner:     &pending.Standing.Owner,
			changedAt: pending.ChangedAt(),
			format:    journalformat.Current,
		}
	}
	arguments := append(standingArguments(standings), tenants, principals, specs, versions, started)
	for _, column := range derived {
		arguments = append(arguments, column)
	}
	commit.add(addRuns, arguments...)
}

func (r *rows) insertDocuments(commit *statements) {
	slices.SortFunc(r.documents, func(a, b namedDocument) int { return cmp.Compare(a.name, b.name) })
	r.documents = slices.CompactFunc(r.documents, func(a, b namedDocument) bool { return a.name == b.name })
	names := make([]string, len(r.documents))
	bodies := make([][]byte, len(r.documents))
	for i, document := range r.documents {
		r.digests = append(r.digests, document.Digest)
		names[i] = document.name
		bodies[i] = r.sealing.SealDocument(document.name, document.Body)
	}
	commit.add(addDocuments, names, bodies)
}

func (r *rows) insertRecords(commit *statements) {
	n := 0
	for _, row := range r.records {
		n += len(row.Records)
	}
	ids := make([]string, 0, n)
	types := make([]string, 0, n)
	seqs := make([]int64, 0, n)
	ats := make([]int64, 0, n)
	// For plain slices of the next two types, pgx would use reflection.
	bodies := make(pgtype.FlatArray[[]byte], 0, n)
	continues := make(pgtype.FlatArray[bool], 0, n)
	for _, row := range r.records {
		for i, record := range row.Records {
			continues = append(continues, row.Expected > 0 && (len(ids) == 0 || ids[len(ids)-1] != row.RunID))
			ids = append(ids, row.RunID)
			seq := row.Expected + int64(i) + 1
			seqs = append(seqs, seq)
			ats = append(ats, record.At)
			types = append(types, row.Types[i])
			bodies = append(bodies, r.sealing.SealRecord(row.RunID, seq, r.compressor.Compress(record.Body)))
		}
	}
	commit.add(addRecords, ids, seqs, ats, types, bodies, continues, r.server)
}

const (
	standingColumns = `format, run_id, status, reason, owner, executor, suspended_until, waits_for, retry_at, changed_at`
	standingArrays  = `(SELECT $1::integer[]), (SELECT $2::text[]), (SELECT $3::text[]), (SELECT $4::text[]), (SELECT $5::text[]),
		(SELECT $6::text[]), (SELECT $7::bigint[]), (SELECT $8::text[]), (SELECT $9::bigint[]), (SELECT $10::bigint[])`
)

// standingArguments returns the values of standingArrays.
func standingArguments(standings []standing) []any {
	n := len(standings)
	ids := make([]string, n)
	statuses := make([]string, n)
	reasons := make([]string, n)
	dependencies := make([]string, n)
	formats := make([]int, n)
	owners := make([]*string, n)
	executors := make([]*string, n)
	expires := make([]int64, n)
	retries := make([]int64, n)
	changed := make([]int64, n)
	for i, standing := range standings {
		ids[i] = standing.runID
		statuses[i] = string(standing.Status)
		reasons[i] = string(standing.Reason)
		dependencies[i] = string(standing.WaitsFor)
		expires[i] = groupcommit.Nanoseconds(standing.ExpiresAt)
		retries[i] = groupcommit.Nanoseconds(standing.RetryAt)
		changed[i] = standing.changedAt
		formats[i] = standing.format
		if standing.owner != nil {
			owners[i] = new(journalformat.OwnerColumn(standing.Status))
			executors[i] = standing.owner
		}
	}
	return []any{formats, ids, statuses, reasons, owners, executors, expires, dependencies, retries, changed}
}
