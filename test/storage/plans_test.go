package storage_test

import (
	"context"
	"database/sql"
	"fmt"
	"math"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/storage/sqljournal"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// explainer is a [sqljournal.DB] that records the plan of each statement that it runs.
type explainer struct {
	db    *database
	plans string
}

func (e *explainer) Dialect() sqljournal.Dialect {
	if e.db.file != "" {
		return sqljournal.SQLite
	}
	return sqljournal.Postgres
}

func (e *explainer) Read(ctx context.Context, read func(context.Context, sqljournal.Querier) error) error {
	return read(ctx, e)
}

func (e *explainer) Write(ctx context.Context, write func(context.Context, sqljournal.Tx) error) error {
	return write(ctx, e)
}

func (e *explainer) Exec(ctx context.Context, statement string, args ...any) (int64, error) {
	return 0, e.Query(ctx, func(sqljournal.Row) error { return nil }, statement, args...)
}

func (e *explainer) Query(_ context.Context, each func(sqljournal.Row) error, query string, args ...any) error {
	run := func(prefix string, each func(*sql.Rows)) {
		rows := must(e.db.Query(prefix+strings.ReplaceAll(query, "psych_journal.", ""), args...))
		for rows.Next() {
			each(rows)
		}
		check(rows.Err())
	}
	run(e.Dialect().Pick("EXPLAIN QUERY PLAN ", "EXPLAIN (COSTS OFF) "), func(rows *sql.Rows) {
		var step string
		check(rows.Scan([]any{&step, &step, &step, &step}[:len(must(rows.Columns()))]...))
		e.plans += step + "\n"
	})
	run("", func(rows *sql.Rows) { check(each(rows)) })
	return nil
}

// populate gives PostgreSQL's planner realistic statistics.
const populate = `
INSERT INTO runs (run_id, tenant, principal, spec, version, status, reason, expires_at, owner, started_at, changed_at, kind, conversation)
	SELECT 'r' || i, 't' || i % 13, 'p' || i % 17, 's' || i % 19, 'v' || i % 29, CASE i % 23 WHEN 0 THEN 'failed' ELSE 'completed' END, '', 0, '', i, i,
		CASE i % 2 WHEN 0 THEN 'agent' ELSE 'gateway' END, CASE i % 4 WHEN 0 THEN 'r' || i - 2 ELSE '' END FROM generate_series(1, 20000) AS i;
INSERT INTO records SELECT id, 9, 0, '', '', 2 FROM runs;
INSERT INTO documents SELECT run_id, '' FROM runs;
INSERT INTO run_documents SELECT id, 'r1' FROM runs LIMIT 5000;
INSERT INTO document_links SELECT run_id, run_id FROM runs LIMIT 5000;
INSERT INTO run_labels SELECT id, 'l' || id % 500, tenant, started_at FROM runs;
INSERT INTO notes (tenant, principal, name, value, expires_at) SELECT tenant, principal, 'titles/' || run_id, '', 0 FROM runs LIMIT 5000;
INSERT INTO run_endings SELECT id, 1, '' FROM runs;
INSERT INTO run_feedback SELECT id, tenant, principal, 1, 0, '' FROM runs LIMIT 5000;
ANALYZE`

var tableScan = regexp.MustCompile(`(SCAN|Seq Scan on) (runs|other|records|documents|run_documents|document_links|links|run_labels|labels|run_endings|run_feedback|notes|given)\b|AUTOMATIC`)

func TestQueries_UseIndexes(t *testing.T) {
	eachDatabase(t, func(t *testing.T, db *database) {
		if db.file == "" {
			must(db.Exec(populate))
		}
		check(write(t, db.a, "run", 0, epoch, followUp(2), completed))
		e, ctx := &explainer{db: db}, t.Context()
		s := sqljournal.New(e, math.MaxInt)
		expectPlan := func(what any, index string) {
			t.Helper()
			// This partial index contains only the running Runs.
			if tableScan.MatchString(strings.ReplaceAll(e.plans, "runs USING INDEX runs_that_work", "")) || !regexp.MustCompile(index).MatchString(e.plans) {
				t.Errorf("%+v: want index %q and no table scan:\n%s", what, index, e.plans)
			}
			e.plans = ""
		}
		labels := map[string]string{"a": "1", "b": "2"}
		for index, filter := range map[string]journal.Filter{
			"runs_run_id_key|autoindex_runs":             {Query: journal.Query{RunID: "run"}},
			"runs_by_time ":                              {},
			"runs_by_tenant ":                            {Query: journal.Query{Tenant: "t1"}},
			"runs_by_principal":                          {Query: journal.Query{Tenant: "t1", Principal: "p1"}},
			"runs_by_spec":                               {Spec: "s1"},
			"runs_by_tenant_spec":                        {Query: journal.Query{Tenant: "t1"}, Spec: "s1"},
			"runs_by_version":                            {Version: "v1"},
			"runs_by_tenant_version":                     {Query: journal.Query{Tenant: "t1"}, Version: "v1"},
			"runs_by_status":                             {Query: journal.Query{Status: "failed"}},
			"runs_by_tenant_status":                      {Query: journal.Query{Tenant: "t1", Status: "failed"}},
			"runs_that_work|runs_by_owner":               {Query: journal.Query{Status: "running"}},
			"runs_by_conversation":                       {Conversation: "run"},
			"labels_by_time":                             {Metadata: labels},
			"labels_by_tenant":                           {Query: journal.Query{Tenant: "t1"}, Metadata: labels},
			`(runs_by_time|Index Cond:) .*started_at.*<`: {Query: journal.Query{Before: "run"}},
			`(runs_by_time|Index Cond:) .*started_at ?>`: {Since: time.Unix(0, 5000), Kind: journal.KindAgent},
		} {
			filter.Limit = 10
			must(s.Search(ctx, filter))
			expectPlan(filter, index)
			must(s.Conversations(ctx, filter))
			filter.Since, filter.Until = epoch, minute(1)
			must(s.Stats(ctx, filter, time.Minute))
			expectPlan(fmt.Sprint("conversations and statistics of ", filter), "")
		}
		must(s.Groups(ctx, journal.Filter{Query: journal.Query{Tenant: "t1"}, Spec: "s1"}, journal.ByVersion))
		expectPlan("the Versions of a Spec", "runs_by_tenant_spec")
		must(s.PutFeedback(ctx, journal.Feedback{RunID: "run", By: ann, Score: 1}))
		must(s.RunFeedback(ctx, "run"))
		expectPlan("feedback on a Run", "run_feedback_pkey|autoindex_run_feedback")
		_, _, err := s.FeedbackBy(ctx, messages.Scope{Tenant: "t1", Principal: "p1"}, "", 10)
		check(err)
		expect(t, "deleted", must(s.DeleteFeedbackBy(ctx, ann, 10)), int64(1))
		expectPlan("feedback by an author", "feedback_by_author")

		// Many Runs call the tool "common" and have bad feedback. A page must come from the index in order, without a sort.
		check(write(t, db.a, "caller", 0, epoch, start("globex", "crm"), journal.ToolCallStarted{Name: "common"}, completed))
		must(db.a.PutFeedback(ctx, journal.Feedback{RunID: "caller", By: ann, Score: -1}))
		must(db.Exec(`INSERT INTO run_labels WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 4000)
			SELECT -i, label, 't1', i FROM n CROSS JOIN run_labels WHERE tenant = 'globex'`))
		if db.file == "" {
			must(db.Exec(`UPDATE run_labels SET run = -run WHERE run < 0; ANALYZE run_labels`))
		}
		const inOrder = `(Backward using|labels USING COVERING INDEX) labels_by_`
		for _, test := range []struct {
			index  string
			filter journal.Filter
		}{
			{inOrder + "time", journal.Filter{Tool: "common"}},
			{inOrder + "time", journal.Filter{Feedback: -1}},
			{inOrder + "(tenant|time)", journal.Filter{Query: journal.Query{Tenant: "t1"}, Tool: "common"}},
			{inOrder + "(tenant|time)", journal.Filter{Query: journal.Query{Tenant: "t1"}, Feedback: -1}},
			{"runs_by_version", journal.Filter{Version: "rare", Tool: "common"}},
		} {
			test.filter.Limit = 10
			must(s.Search(ctx, test.filter))
			expectPlan(test.filter, test.index)
		}
		// One Version has 2,000 Runs that are newer than any with those labels, and the other as many that are older.
		// PostgreSQL has no statistics about either yet.
		must(db.Exec(`INSERT INTO runs (run_id, tenant, principal, spec, version, status, reason, expires_at, owner, started_at, changed_at, kind)
			WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 2000),
				versions (name, since) AS (VALUES ('abcdef01-busy', 30000), ('early', 0))
			SELECT name || i, 't1', '', name, name, 'completed', '', 0, '', since + i, 0, 'agent' FROM n CROSS JOIN versions`))
		for index, filter := range map[string]journal.Filter{
			inOrder + "time":          {Version: "abcdef01", Feedback: -1},
			inOrder + "(tenant|time)": {Query: journal.Query{Tenant: "t1"}, Spec: "abcdef01-busy", Feedback: -1},
			"runs_by_version":         {Version: "early", Feedback: -1},
		} {
			filter.Limit = 10
			must(s.Search(ctx, filter))
			// Only the last statement reads the page, and only one that leads with a label has the alias "labels".
			expect(t, fmt.Sprintf("whether %+v reads a label's index", filter), regexp.MustCompile(` labels\b`).MatchString(e.plans), filter.Version != "early")
			expectPlan(filter, index)
		}
		// Many Runs have this metadata, and few belong to the user.
		onPlan := start("initech", "crm")
		onPlan.Metadata = map[string]string{"plan": "pro"}
		check(write(t, db.a, "pro", 0, epoch, onPlan, completed))
		must(db.Exec(`INSERT INTO run_labels WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1000)
			SELECT -i, label, 't1', i FROM n CROSS JOIN run_labels WHERE tenant = 'initech'`))
		must(s.Search(ctx, journal.Filter{Query: journal.Query{Tenant: "t1", Principal: "p1"}, Metadata: onPlan.Metadata}))
		expect(t, "whether a user's search reads a common label's index", regexp.MustCompile(` labels\b`).MatchString(e.plans), false)
		expectPlan("a user's Runs with common metadata", "runs_by_principal")
		if db.file == "" { // one long conversation makes a table scan look cheap
			must(db.Exec(`UPDATE runs SET conversation = CASE WHEN id BETWEEN 3 AND 8000 THEN 'r2' ELSE '' END WHERE spec LIKE 's%'; ANALYZE runs`))
		}
		must(s.Conversations(ctx, journal.Filter{Query: journal.Query{Limit: 1000}}))
		expectPlan("a full page of conversations", "follow_ups_by_conversation")
		must(sqljournal.Read(ctx, s, "run", 0))
		some := []string{"r1", "run", "r3"}
		must(sqljournal.Read(runlog.WithReadAhead(ctx, some), s, "run", 0))
		internal := storeext.InternalOf(&countingStore{features: s})
		check(write(t, db.a, "next", 0, epoch, journal.RunStarted{Scope: ops, Version: "v", Conversation: "next0", Follows: "r1"}, completed))
		must(internal.FollowedRuns(ctx, append(some, "next")))
		expect(t, "deleted together", must(internal.(storeext.Batcher).DeleteTrees(ctx, []string{"next", "r3"})), 2)
		expectPlan("reading ahead, and deletion in batches", "")
		must(s.RunTenants(ctx, "", 10))
		expect(t, "deleted", must(s.DeleteRuns(ctx, journal.Deletion{Tenant: "acme", FinishedBefore: minute(1)})), 1)
		expectPlan("reading and deletion", "run_documents_by_digest")
	})
}
