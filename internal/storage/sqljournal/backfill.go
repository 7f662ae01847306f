package sqljournal

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/storage/connshare"
	"github.com/psych-systems/psych-go/internal/storage/runindex"
	"github.com/psych-systems/psych-go/journal"
)

const (
	// backfillBatch and backfillTime limit the number of Runs that one backfill transaction indexes, and how long it
	// continues. In SQLite, that transaction blocks all other writers.
	backfillBatch = 64
	backfillTime  = 50 * time.Millisecond
	// backfillRetry is how long the background backfill waits before it retries after an error.
	backfillRetry = 10 * time.Second

	selectUnindexed  = `SELECT run FROM psych_journal.unindexed_runs ORDER BY run LIMIT $1`
	selectUndetailed = `SELECT run FROM psych_journal.undetailed_runs ORDER BY run LIMIT $1`
)

// backlog describes one queue of Runs that need indexing. Searches use data that is derived from a Run's records when
// they are appended, and an older version of the runtime did not derive all of it. Such Runs are listed in a table
// until the backfill has processed them. selectOldest reads that table, and index processes one Run and removes it from
// the table.
type backlog struct {
	// schema is the schema version that added the backlog's table.
	schema       int
	selectOldest string
	index        func(s *Store, ctx context.Context, tx Tx, id int64) error
}

var (
	// unindexed lists the Runs that lack the derived data of schema 4, such as their conversation ID and their
	// references to documents. Listing conversations and deleting Runs depend on that data.
	unindexed = backlog{4, selectUnindexed, (*Store).reindex}
	// undetailed holds the Runs that lack what schema 5 derives: their tools, turns and answers.
	undetailed = backlog{5, selectUndetailed, (*Store).addDetails}
)

// size returns the number of Runs in the backlog, but counts no further than limit.
func (b backlog) size(ctx context.Context, db DB, limit int) (int, error) {
	pending, err := Select(ctx, db, Value[int64], b.selectOldest, limit)
	return len(pending), err
}

// Backfill is a handle for the background indexing of older Runs, which [StartBackfill] starts.
type Backfill struct {
	// Stop cancels the work and waits for it to finish.
	Stop func()
}

// StartBackfill starts a goroutine that adds the Runs which older releases have stored to the search index, if there
// are any. The goroutine retries after errors and does not report them. A query that needs the index does the remaining
// work itself, and returns any error. In a store that is being encrypted, it also starts [Store.watchConversion].
func StartBackfill(ctx context.Context, s *Store) *Backfill {
	stopWatching := s.watchConversion(ctx)
	backlogs := slices.DeleteFunc([]backlog{unindexed, undetailed}, func(b backlog) bool {
		size, _ := b.size(ctx, s.since(b.schema), 1)
		return size == 0
	})
	if len(backlogs) == 0 {
		return &Backfill{Stop: stopWatching}
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	done := make(chan struct{})
	go func() {
		defer close(done)
		for s.backfill(ctx, backlogs...) != nil {
			if backoff.Sleep(ctx, backfillRetry) != nil {
				return
			}
		}
	}()
	return &Backfill{Stop: func() {
		stopWatching()
		cancel()
		<-done
	}}
}

// backfill indexes the Runs in the given backlogs, one batch per transaction, until the backlogs are empty.
func (s *Store) backfill(ctx context.Context, backlogs ...backlog) (err error) {
	for _, b := range backlogs {
		for more := true; more; {
			if more, err = s.backfillOnce(ctx, b); err != nil {
				return err
			}
		}
	}
	return nil
}

// awaitBackfill calls backfill for a request that is waiting for the result. It fails with [failure.KindBusy] if that
// takes longer than maxWait.
func (s *Store) awaitBackfill(ctx context.Context, backlogs ...backlog) error {
	limited, cancel := context.WithTimeout(ctx, maxWait)
	defer cancel()
	return explainTimeout(ctx, s.backfill(limited, backlogs...), failure.KindBusy,
		"the runs of an older version are still being indexed; try again later")
}

// awaitIndex indexes the older Runs that a search with this filter would otherwise miss, and fails if that takes longer
// than maxWait. Only a search by tool or text needs the undetailed backlog, which holds every stored Run after an
// upgrade to schema 5. Other searches skip it, because the chat protocols search by conversation and metadata for each
// message, and must not stall meanwhile.
func (s *Store) awaitIndex(ctx context.Context, filter journal.Filter) error {
	if filter.Tool != "" || filter.Text != "" {
		return s.awaitBackfill(ctx, unindexed, undetailed)
	}
	return s.awaitBackfill(ctx, unindexed)
}

// backfillSmallBacklog indexes the Runs in the backlog [unindexed] if there are fewer than 1,000, and ignores errors.
// It is called before a search whose filter does not depend on the index. Such a search finds the right Runs anyway,
// and unindexed Runs merely lack some fields, such as their cost. So the search should neither wait for the migration
// of a large store, nor fail while the store cannot be written.
func (s *Store) backfillSmallBacklog(ctx context.Context) {
	const large = 1000
	ctx, cancel := context.WithTimeout(ctx, maxWait/3)
	defer cancel()
	if size, _ := unindexed.size(ctx, s.db, large); size > 0 && size < large {
		_ = s.backfill(ctx, unindexed)
	}
}

// backfillOnce indexes one batch of a backlog in one transaction, and reports whether more Runs may remain. It takes
// the oldest Runs first, because a follow-up gets its conversation ID from the Run before it.
func (s *Store) backfillOnce(ctx context.Context, b backlog) (more bool, err error) {
	if size, err := b.size(ctx, s.db, 1); size == 0 {
		return false, err
	}
	release, err := s.backfilling.Acquire(ctx, 1)
	if err != nil {
		return false, err
	}
	defer release()
	acquired := time.Now()
	err = s.maintain(ctx, func(ctx context.Context, tx Tx) error {
		ids, err := Collect(ctx, tx, Value[int64], b.selectOldest, backfillBatch)
		if err != nil {
			return err
		}
		if err := s.lockRuns(ctx, tx, ids); err != nil {
			return err
		}
		more = len(ids) == backfillBatch
		start := time.Now()
		for i, id := range ids {
			if i > 0 && time.Since(start) > backfillTime {
				more = true
				break
			}
			if err := b.index(s, ctx, tx, id); err != nil {
				return err
			}
		}
		return nil
	})
	if more {
		// SQLite's lock is not fair: without a pause, writers in other processes would starve.
		time.Sleep(min(time.Since(acquired), backfillTime) / 2)
	}
	return more, err
}

// eachRecord calls visit with the records of the Run whose row in runs has the given id, and returns that Run's public
// ID. suffix is appended to the query's WHERE clause, and may add conditions or an ORDER BY.
func (s *Store) eachRecord(ctx context.Context, tx Tx, id int64, suffix string, visit func(journal.Stored)) (runID string, err error) {
	err = tx.Query(ctx, func(row Row) error {
		var tagged string
		var seq int64
		var stored []byte
		if err := row.Scan(&runID, &seq, &tagged, &stored); err != nil {
			return err
		}
		name, _, _ := strings.Cut(tagged, "@")
		body, _ := s.sealing.OpenRecord(runID, seq, stored) // one damaged record must not stop the work on all others
		visit(journal.Stored{Type: journal.Type(name), Body: body})
		return nil
	}, `SELECT run_id, seq, type, body FROM psych_journal.records JOIN psych_journal.runs ON id = run WHERE run = $1 `+suffix, id)
	return runID, err
}

// reindex recomputes a Run's derived columns, search labels and document references from its records, and removes the
// Run from the backlog [unindexed]. id is the Run's row ID.
func (s *Store) reindex(ctx context.Context, tx Tx, id int64) error {
	var (
		history string
		started journal.RunStarted
		totals  runindex.Totals
		digests []string
	)
	runID, err := s.eachRecord(ctx, tx, id, `ORDER BY seq`, func(record journal.Stored) {
		totals.Add(record)
		digests = append(digests, stringsAt(record.Body, referencePaths[record.Type])...)
		if record.Type == journal.TypeRunStarted {
			_ = json.Unmarshal(record.Body, &started) // one corrupt Run must not stop every search and deletion
			history = gjson.GetBytes(record.Body, "history").Str
		}
	})
	if err != nil {
		return err
	}
	if history != "" {
		where, args := s.sealing.whereDocument(history)
		bodies, err := Collect(ctx, tx, s.scanDocument, `SELECT digest, body FROM psych_journal.documents`+where, args...)
		if err != nil {
			return err
		}
		for _, body := range bodies {
			digests = append(digests, stringsAt(body, "[#.long,#.parts.#.digest]")...)
		}
	}
	if parent := runindex.Parent(&started); parent != "" && started.Conversation == "" {
		// Prefer the conversation ID that is already stored for this Run, because the Run that it follows or retries
		// may have been deleted since that ID was computed.
		known, err := Collect(ctx, tx, Value[string], `SELECT conversation FROM psych_journal.runs WHERE run_id IN ($1, $2) ORDER BY id DESC`, runID, parent)
		if err != nil {
			return err
		}
		started.Conversation = cmp.Or(append(known, parent)...)
	}
	values := []any{id, totals.Tokens, totals.Cost, totals.Outcome, totals.CallError, totals.RunError}
	for _, value := range s.sealing.StartValues(runID, &started) {
		values = append(values, value)
	}
	d := s.db.Dialect()
	if s.sealing != nil {
		for _, digest := range digests {
			digests = append(digests, s.sealing.DocumentName(digest))
		}
	}
	rows := detailRows{sealing: s.sealing}
	rows.addStart(runID, &started)
	return ExecAll(ctx, tx, append(slices.Concat(s.dropPlainDetails(id, &started), rows.statements(d)),
		Statement{`UPDATE psych_journal.runs SET (tokens, cost, outcome, call_error, run_error, ` + StartColumns + `)
			= ($2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12) WHERE id = $1`, values},
		Statement{`INSERT INTO psych_journal.run_documents SELECT $1, digest FROM psych_journal.documents
			WHERE digest` + d.inList("$2") + ` ON CONFLICT DO NOTHING`, []any{id, listArg(d, digests)}},
		Statement{`DELETE FROM psych_journal.unindexed_runs WHERE run = $1`, []any{id}},
	))
}

// referencePaths maps a record type to the gjson path that finds the digests of the documents to which such a record
// refers. It describes the records that were written before schema 4.
var referencePaths = map[journal.Type]string{
	journal.TypeRunStarted:        "[version,history,attachments.#.digest]",
	journal.TypeTurnStarted:       "[offer]",
	journal.TypeModelCallFinished: "parts.#.digest",
	journal.TypeToolCallFinished:  "parts.#.digest",
}

func stringsAt(body []byte, path string) []string {
	if path == "" {
		return nil
	}
	var found []string
	for _, value := range gjson.GetBytes(body, path+`|@flatten:{"deep":true}`).Array() {
		found = append(found, value.Str)
	}
	return found
}

// lockMaintenance takes the PostgreSQL advisory lock that serializes backfills and deletions. Writes normally have a
// short lock timeout, which could expire while several transactions are queued for this lock. So the statement turns
// the timeout off while it waits, and on again afterwards. The transactions ahead of it cannot wait for other locks
// forever, because they have the timeout on.
const lockMaintenance = `SELECT set_config('lock_timeout', '0', true), pg_advisory_xact_lock(hashtextextended('psych_journal maintenance', 0)),
	set_config('lock_timeout', '` + connshare.LockTimeout + `', true)`

// maintain runs write in a transaction that no other backfill or deletion overlaps. Suppose that two Runs share a
// document and were deleted concurrently. Each transaction would still see the other Run's reference, so neither would
// delete the document. SQLite needs no extra lock, because its write transactions are exclusive.
func (s *Store) maintain(ctx context.Context, write func(context.Context, Tx) error) error {
	return s.db.Write(ctx, func(ctx context.Context, tx Tx) error {
		if s.db.Dialect() == Postgres {
			if _, err := tx.Exec(ctx, lockMaintenance); err != nil {
				return err
			}
		}
		return write(ctx, tx)
	})
}

// lockRuns blocks appends to the Runs with the given row IDs until tx ends. In PostgreSQL it locks their rows, in the
// same order as appends do, to avoid a deadlock. In SQLite it does nothing, because tx is already exclusive.
func (s *Store) lockRuns(ctx context.Context, tx Tx, ids []int64) (err error) {
	if s.db.Dialect() == Postgres {
		_, err = tx.Exec(ctx, `SELECT FROM psych_journal.runs WHERE id = ANY($1) ORDER BY run_id FOR UPDATE`, ids)
	}
	return err
}
