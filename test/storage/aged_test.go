package storage_test

import (
	"context"
	"database/sql"
	"fmt"
	"math"
	"path/filepath"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/engine/conversation"
	"github.com/psych-systems/psych-go/internal/storage/sqljournal"
	"github.com/psych-systems/psych-go/internal/testutil/pgcost"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/journal/sqlite"
)

// insertRuns returns a statement that adds completed Runs without records. Each is named after its tenant and its number
// i, and has started and finished i nanoseconds after the Unix epoch. conversation is an SQL expression.
func insertRuns(tenant string, from, to int, conversation string) string {
	return fmt.Sprintf(`INSERT INTO runs (run_id, tenant, principal, spec, version, status, reason, expires_at, owner, started_at, changed_at, conversation)
		WITH RECURSIVE n (i) AS (SELECT %d UNION ALL SELECT i + 1 FROM n WHERE i < %d)
		SELECT '%[3]s' || i, '%[3]s', '', 's', 'v', 'completed', '', 0, '', i, i, %s FROM n;`, from, to, tenant, conversation)
}

// insertLasting is like insertRuns for one conversation, whose last Run is too recent to expire.
func insertLasting(tenant string, runs int) string {
	return insertRuns(tenant, 1, runs, `CASE i WHEN 1 THEN '' ELSE '`+tenant+`1' END`) +
		fmt.Sprintf(`UPDATE runs SET changed_at = %d WHERE run_id = '%s%d';`, minute(9).UnixNano(), tenant, runs)
}

func expiryOf(tenant string) journal.Deletion {
	return journal.Deletion{Tenant: tenant, Kind: journal.KindAgent, FinishedBefore: minute(1), Limit: 8}
}

func sweep(t *testing.T, s journal.Store, tenant string) (deleted int) {
	for step := (storeext.Swept{}); !step.Done; {
		step = must(storeext.Resolve(s).Deleter.SweepRuns(t.Context(), expiryOf(tenant), step.Next))
		deleted += step.Deleted
	}
	return deleted
}

func TestDeletion_CostsLittleInLargeStore(t *testing.T) {
	t.Parallel()
	meter := pgcost.Start(t)
	check(must(postgres.Open(t.Context(), meter.URL)).Close())
	// PostgreSQL prefers a table scan for the sub-agents only in a large table whose IDs are in random order.
	meter.Exec(`INSERT INTO runs (run_id, tenant, principal, spec, version, status, reason, expires_at, owner, started_at, changed_at, preview)
		SELECT 'run_' || md5(i::text), 'other', '', 's', 'v', 'completed', '', 0, '', i, i, repeat('x', 200) FROM generate_series(1, 60000) AS i;
		ANALYZE runs`)
	s := must(postgres.Open(t.Context(), meter.URL+"?pool_max_conns=1"))
	defer s.Close()
	// PostgreSQL may change to a generic plan after five executions. Let those be for the large tenant.
	for range 6 {
		must(s.DeleteRuns(t.Context(), journal.Deletion{Tenant: "other", Limit: 1}))
	}
	expectPages := func(what string, limit int, operation func()) {
		t.Helper()
		if cost := meter.Measure(operation); cost.Pages > limit {
			t.Errorf("%s read %d pages, want at most %d; most were for %s", what, cost.Pages, limit, cost.Heaviest)
		}
	}
	meter.Exec(insertRuns("acme", 1, 15, `''`))
	for i := 1; i <= 7; i++ {
		expectPages("deleting a Run", 1000, func() { expect(t, "found", must(s.DeleteRun(t.Context(), fmt.Sprint("acme", i))), true) })
	}
	expectPages("erasing 8 Runs", 1500, func() { erase(t, s, "acme") })

	const kept, expired = 1000, 120
	meter.Exec(insertLasting("globex", kept) + insertRuns("globex", kept+1, kept+expired, `''`))
	expectPages("a sweep", 25*kept+100*expired, func() { expect(t, "deleted", sweep(t, s, "globex"), expired) })

	// In a real store, the Runs of a conversation are on different pages. Here their size separates them.
	const long = 1000
	meter.Exec(insertRuns("initech", 1, long, `'initech0'`) + `UPDATE runs SET preview = repeat('x', 1500) WHERE tenant = 'initech'`)
	batch := expiryOf("initech")
	batch.Limit = 32
	expectPages("a batch of a long conversation", 8*long, func() { expect(t, "deleted", must(s.DeleteRuns(t.Context(), batch)), batch.Limit) })
}

func TestSweep_PassesKeptRunsAndDeletesOldestFirst(t *testing.T) {
	eachDatabase(t, func(t *testing.T, db *database) {
		ctx := t.Context()
		must(db.Exec(insertLasting("acme", 260) + insertRuns("acme", 261, 290, `''`)))
		must(db.Exec(`UPDATE runs SET started_at = 1`)) // a position must tell apart the Runs of one instant
		expect(t, "a batch behind the kept Runs", must(db.a.DeleteRuns(ctx, expiryOf("acme"))), 8)
		expect(t, "the rest", sweep(t, db.a, "acme"), 22)
		expect(t, "a further batch", must(db.a.DeleteRuns(ctx, expiryOf("acme"))), 0)

		sweeper := storeext.Resolve(db.a).Deleter
		step := must(sweeper.SweepRuns(ctx, expiryOf("acme"), storeext.Position{}))
		expect(t, "whether one step has searched all Runs", step.Done, false)
		must(db.b.DeleteRun(ctx, "acme260")) // the conversation expires behind the sweep
		for deleted := 0; !step.Done; {
			step = must(sweeper.SweepRuns(ctx, expiryOf("acme"), step.Next))
			deleted += step.Deleted
			expect(t, "the oldest Run", db.number(`SELECT coalesce(min(changed_at), 260) FROM runs`), deleted+1)
		}
		db.expectEmpty(t)
	})
}

func TestSweep_KeepsConversationWithAnyRecentRun(t *testing.T) {
	eachDatabase(t, func(t *testing.T, db *database) {
		// Each of four conversations has three Runs. The first, the second, the third or none of them is recent. Two single
		// Runs follow, of which the first is recent.
		must(db.Exec(insertRuns("acme", 0, 11, `CASE i % 3 WHEN 0 THEN '' ELSE 'acme' || (i - i % 3) END`) + insertRuns("acme", 12, 13, `''`)))
		must(db.Exec(`UPDATE runs SET changed_at = $1 WHERE started_at IN (0, 4, 8, 12)`, minute(9).UnixNano()))
		expect(t, "deleted", sweep(t, db.a, "acme"), 4)
		expect(t, "remaining expired Runs", db.number(`SELECT count(*) FROM runs WHERE started_at IN (9, 10, 11, 13)`), 0)
	})
}

// legalHold is a wrapper that lets no Run expire.
type legalHold struct{ *sqlite.Store }

func (legalHold) DeleteRuns(context.Context, journal.Deletion) (int, error) { return 0, nil }

func TestSweep_DoesNotBypassWrapper(t *testing.T) {
	t.Parallel()
	s := openSQLite(t)
	check(write(t, s, "run", 0, epoch, start("acme", "crm"), completed))
	expect(t, "deleted through the wrapper", sweep(t, legalHold{s}, "acme"), 0)
	expect(t, "deleted without it", sweep(t, s, "acme"), 1)
}

func TestConversations_FindCommonAndRareMetadataInOrder(t *testing.T) {
	eachDatabase(t, func(t *testing.T, db *database) {
		// Each of 30 conversations has three Runs. Which of them has the metadata varies.
		reference := memory.New(100)
		for i := range 90 {
			number, turn := i%30, i/30
			started := start("acme", "crm")
			started.Scope.Principal = fmt.Sprint("user", number%2)
			if turn > 0 {
				started.Conversation = fmt.Sprint("run", number)
			}
			started.Metadata = map[string]string{"turn": fmt.Sprint(turn)}
			if turn == number%4 {
				started.Metadata["plan"] = "pro"
				started.Metadata["old"] = fmt.Sprint(number < 12)
			}
			for _, s := range []store{db.a, reference} {
				check(write(t, s, fmt.Sprint("run", i), 0, minute(i/2), started, completed))
			}
		}
		list := func(s store, filter journal.Filter) (ids string) {
			for page := must(s.Conversations(t.Context(), filter)); len(page) > 0; page = must(s.Conversations(t.Context(), filter)) {
				filter.Before = page[len(page)-1].LastRunID
				ids += fmt.Sprintln(len(page), page[0].ID, filter.Before)
			}
			return ids
		}
		for _, metadata := range []map[string]string{{"plan": "pro"}, {"old": "true"}, {"plan": "pro", "turn": "1"}} {
			for _, query := range []journal.Query{{Limit: 1}, {Tenant: "acme", Principal: "user1", Limit: 2}, {Tenant: "acme"}} {
				filter := journal.Filter{Query: query, Metadata: metadata}
				if got, want := list(db.a, filter), list(reference, filter); got != want || want == "" {
					t.Errorf("%+v: got the pages\n%swant\n%s", filter, got, want)
				}
			}
		}
	})
}

func TestAgedQueries_UseIndexesInSQLite(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "psych.db")
	writer := must(sqlite.Open(t.Context(), file))
	defer writer.Close()
	started := start("acme", "crm")
	started.Metadata = map[string]string{"plan": "pro"}
	for i := range 20 {
		check(write(t, writer, fmt.Sprint("run", i), 0, epoch, started, completed))
		started.Conversation = "run0"
	}
	e := &explainer{db: &database{DB: must(sql.Open("sqlite", file)), file: file}}
	defer e.db.Close()
	type features = sqljournal.Store
	s := &struct {
		journal.Store
		*features
	}{writer, sqljournal.New(e, math.MaxInt)}
	sqljournal.Identify(s.features, s)

	must(s.Conversations(t.Context(), journal.Filter{Query: journal.Query{Tenant: "acme", Limit: 1}, Metadata: started.Metadata}))
	must(conversation.Line(t.Context(), s, s, "run0"))
	must(s.DeleteRun(t.Context(), "run19"))
	expect(t, "deleted", sweep(t, s, "acme"), 19)
	if tableScan.MatchString(e.plans) || !strings.Contains(e.plans, "runs_by_tenant (tenant=? AND kind=? AND started_at>?") {
		t.Errorf("want a search from the sweep's position, and no table scan:\n%s", e.plans)
	}
}
