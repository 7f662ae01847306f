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
	"github.com/psych-systems/psych-go/internal/storage/journalformat"
	"github.com/psych-systems/psych-go/internal/storage/runindex"
	"github.com/psych-systems/psych-go/journal"
)

const (
	// backfillBatch and backfillTime limit one transaction, which blocks SQLite's other writers.
	backfillBatch = 64
	backfillTime  = 50 * time.Millisecond
	// backfillRetry is the delay after the background backfill has failed.
	backfillRetry = 10 * time.Second

	selectUnindexed  = `SELECT run FROM psych_journal.unindexed_runs ORDER BY run LIMIT $1`
	selectUndetailed = `SELECT run FROM psych_journal.undetailed_runs ORDER BY run LIMIT $1`
)

// backlog is a table of Runs that an older version wrote, and the function that indexes one and removes it from there.
type backlog struct {
	// schema is the version that added the table.
	schema       int
	selectOldest string
	index        func(s *Store, ctx context.Context, tx Tx, id int64) error
}

var (
	// unindexed holds the Runs that lack what schema 4 derives, which conversations and deletion need.
	unindexed = backlog{4, selectUnindexed, (*Store).reindex}
	// undetailed holds the Runs that lack what schema 5 derives: their tools, turns and answers.
	undetailed = backlog{5, selectUndetailed, (*Store).addDetails}
)

// size counts the Runs of a backlog, up to limit.
func (b backlog) size(ctx context.Context, db DB, limit int) (int, error) {
	pending, err := Select(ctx, db, Value[int64], b.selectOldest, limit)
	return len(pending), err
}

// Backfill is the work started by [StartBackfill].
type Backfill struct {
	// Stop cancels the work and waits for it to finish.
	Stop func()
}

// StartBackfill indexes the Runs of older versions in the background, if there are any. Queries
// that need the index finish this work themselves, and report its errors.
func StartBackfill(ctx context.Context, s *Store) *Backfill {
	backlogs := slices.DeleteFunc([]backlog{unindexed, undetailed}, func(b backlog) bool {
		size, _ := b.size(ctx, s.since(b.schema), 1)
		return size == 0
	})
	if len(backlogs) == 0 {
		return &Backfill{Stop: func() {}}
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
		cancel()
		<-done
	}}
}

// backfill indexes every Run that was in one of the backlogs when it was called.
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

// awaitBackfill calls backfill with the timeout maxWait, because a request is waiting for the result.
func (s *Store) awaitBackfill(ctx context.Context, backlogs ...backlog) error {
	limited, cancel := context.WithTimeout(ctx, maxWait)
	defer cancel()
	return explainTimeout(ctx, s.backfill(limited, backlogs...), failure.KindBusy,
		"the runs of an older version are still being indexed; try again later")
}

// awaitIndex waits for the backlogs on which the result of a filter depends. Chat protocols search by conversation and
// metadata, so those filters must not wait for the details of every stored Run after an upgrade.
func (s *Store) awaitIndex(ctx context.Context, filter journal.Filter) error {
	if filter.Tool != "" || filter.Text != "" {
		return s.awaitBackfill(ctx, unindexed, undetailed)
	}
	return s.awaitBackfill(ctx, unindexed)
}

// backfillSmallBacklog indexes the unindexed Runs if there are only a few, and ignores errors. It is for plain
// listings, which select the right Runs without the index and merely lack the details of unindexed Runs. Such
// listings therefore work right after the migration of a large store, and while the store cannot be written.
func (s *Store) backfillSmallBacklog(ctx context.Context) {
	const large = 1000
	ctx, cancel := context.WithTimeout(ctx, maxWait/3)
	defer cancel()
	if size, _ := unindexed.size(ctx, s.db, large); size > 0 && size < large {
		_ = s.backfill(ctx, unindexed)
	}
}

// backfillOnce indexes the oldest batch, so a Run is indexed before its follow-ups.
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

// eachRecord visits the records of the Run with a row ID, and returns the Run's ID. The SQL in suffix ends the query.
func eachRecord(ctx context.Context, tx Tx, id int64, suffix string, visit func(journal.Stored)) (runID string, err error) {
	err = tx.Query(ctx, func(row Row) error {
		var tagged string
		var body []byte
		if err := row.Scan(&runID, &tagged, &body); err != nil {
			return err
		}
		name, _, _ := strings.Cut(tagged, "@")
		visit(journal.Stored{Type: journal.Type(name), Body: journalformat.Expand(body)})
		return nil
	}, `SELECT run_id, type, body FROM psych_journal.records JOIN psych_journal.runs ON id = run WHERE run = $1 `+suffix, id)
	return runID, err
}

// reindex recomputes a Run's derived columns, labels and document references from its records.
func (s *Store) reindex(ctx context.Context, tx Tx, id int64) error {
	var (
		history string
		started journal.RunStarted
		totals  runindex.Totals
		digests []string
	)
	runID, err := eachRecord(ctx, tx, id, `ORDER BY seq`, func(record journal.Stored) {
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
		bodies, err := Collect(ctx, tx, Value[[]byte], selectDocument, history)
		if err != nil {
			return err
		}
		for _, body := range bodies {
			digests = append(digests, stringsAt(body, "[#.long,#.parts.#.digest]")...)
		}
	}
	if parent := runindex.Parent(&started); parent != "" && started.Conversation == "" {
		// Prefer the conversation ID that is already stored for this Run, because the parent may have been
		// deleted since it was computed.
		known, err := Collect(ctx, tx, Value[string], `SELECT conversation FROM psych_journal.runs WHERE run_id IN ($1, $2) ORDER BY id DESC`, runID, parent)
		if err != nil {
			return err
		}
		started.Conversation = cmp.Or(append(known, parent)...)
	}
	values := []any{id, totals.Tokens, totals.Cost, totals.Outcome, totals.CallError, totals.RunError}
	for _, value := range StartValues(&started) {
		values = append(values, value)
	}
	d := s.db.Dialect()
	var rows detailRows
	rows.addStart(runID, &started)
	return ExecAll(ctx, tx, append(rows.statements(d),
		Statement{`UPDATE psych_journal.runs SET (tokens, cost, outcome, call_error, run_error, ` + StartColumns + `)
			= ($2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12) WHERE id = $1`, values},
		Statement{`INSERT INTO psych_journal.run_documents SELECT $1, digest FROM psych_journal.documents
			WHERE digest` + d.inList("$2") + ` ON CONFLICT DO NOTHING`, []any{id, listArg(d, digests)}},
		Statement{`DELETE FROM psych_journal.unindexed_runs WHERE run = $1`, []any{id}},
	))
}

// referencePaths holds, by record type, the gjson paths of the document digests in records that predate schema
// 4.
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

// lockMaintenance waits without the lock timeout of writes, because the transactions ahead of it have that timeout.
const lockMaintenance = `SELECT set_config('lock_timeout', '0', true), pg_advisory_xact_lock(hashtextextended('psych_journal maintenance', 0)),
	set_config('lock_timeout', '` + connshare.LockTimeout + `', true)`

// maintain runs a transaction that excludes other backfills and deletions. Two concurrent deletions
// would each see the other's references, and both keep a shared document.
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

// lockRuns locks the rows of the given Runs to block appends to them. It takes the locks in the same order as
// writers do.
func (s *Store) lockRuns(ctx context.Context, tx Tx, ids []int64) (err error) {
	if s.db.Dialect() == Postgres {
		_, err = tx.Exec(ctx, `SELECT FROM psych_journal.runs WHERE id = ANY($1) ORDER BY run_id FOR UPDATE`, ids)
	}
	return err
}
