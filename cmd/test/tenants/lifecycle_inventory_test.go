package tenants_test

import (
	"database/sql"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access/admin"
	members "github.com/psych-systems/psych-go/cluster/membership/postgres"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/core/totals"
	"github.com/psych-systems/psych-go/internal/mcp/stdio"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/launcher"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/tokenstore"
	tokenpostgres "github.com/psych-systems/psych-go/tokenstore/postgres"
	tokensqlite "github.com/psych-systems/psych-go/tokenstore/sqlite"
)

// stores is one kind of database with every schema in it.
type stores struct {
	t       *testing.T
	journal journal.Store
	tokens  tokenstore.Store
	// db resolves the journal's tables without a qualifier.
	db *sql.DB
	// tables holds the qualified name of each table in the databases.
	tables []string

	runtime   *psych.Runtime
	launchers map[string]launcher.Config
}

func opened[T interface{ Close() error }](store T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		check(t, err)
		t.Cleanup(func() { _ = store.Close() })
		return store
	}
}

func eachStore(t *testing.T, test func(*stores)) {
	t.Run("sqlite", func(t *testing.T) {
		t.Parallel()
		runs, tokens := filepath.Join(t.TempDir(), "psych.db"), filepath.Join(t.TempDir(), "tokens.db")
		s := &stores{t: t, journal: opened(sqlite.Open(t.Context(), runs))(t), tokens: harness.Sealed(t, opened(tokensqlite.Open(t.Context(), tokens))(t))}
		s.db = opened(sql.Open("sqlite", runs+"?_pragma=busy_timeout(60000)"))(t)
		const list = `SELECT $1 || name FROM sqlite_schema WHERE type = 'table' AND name NOT LIKE 'sqlite_%'`
		s.tables = slices.Concat(column(t, s.db, list, "psych_journal."), column(t, opened(sql.Open("sqlite", tokens))(t), list, "psych_tokens."))
		test(s)
	})
	t.Run("postgres", func(t *testing.T) {
		t.Parallel()
		url := postgrestest.Start(t).Database()
		s := &stores{t: t, journal: opened(postgres.Open(t.Context(), url))(t), tokens: harness.Sealed(t, opened(tokenpostgres.Open(t.Context(), url))(t))}
		opened(members.Open(t.Context(), url))(t)
		s.db = opened(sql.Open("pgx", url+"?search_path=psych_journal"))(t)
		s.tables = column(t, s.db, `SELECT schemaname || '.' || tablename FROM pg_tables WHERE schemaname NOT IN ('pg_catalog', 'information_schema')`)
		test(s)
	})
}

func column(t *testing.T, db *sql.DB, query string, args ...any) (values []string) {
	t.Helper()
	rows, err := db.QueryContext(t.Context(), query, args...)
	check(t, err)
	defer rows.Close()
	for rows.Next() {
		var value string
		check(t, rows.Scan(&value))
		values = append(values, value)
	}
	check(t, rows.Err())
	return values
}

// sample stores one item of a row's data, and finds it again.
type sample struct {
	write  func(s *stores, scope psych.Scope)
	exists func(s *stores, scope psych.Scope) bool
	// exported is text that an export has exactly if it includes the item.
	exported string
}

// rowsOf returns a sample's exists function. An empty principal matches all.
func rowsOf(table, condition string) func(*stores, psych.Scope) bool {
	return func(s *stores, scope psych.Scope) bool {
		query, args := "SELECT tenant FROM "+table+" WHERE "+condition+" AND tenant = $1", []any{scope.Tenant}
		if scope.Principal != "" {
			query, args = query+" AND principal = $2", append(args, scope.Principal)
		}
		return len(column(s.t, s.db, query, args...)) > 0
	}
}

func (s *stores) must(_ any, err error) { check(s.t, err) }

// finishRun stores a Run that ended two days ago.
func (s *stores) finishRun(id string, scope psych.Scope, entries ...journal.Entry) {
	seed(s.t, s.journal, id+scope.Tenant+scope.Principal, time.Now().AddDate(0, 0, -2), journal.RunStarted{Scope: scope, Metadata: map[string]string{"a": "b"}}, entries...)
}

func (s *stores) writeAdmin(audit journal.AuditRecord, resources ...journal.Resource) {
	store := storeext.Resolve(s.journal).Admin
	revision, err := store.AdminRevision(s.t.Context())
	check(s.t, err)
	for i := range resources {
		resources[i].Revision, resources[i].At = revision+1, time.Now()
	}
	audit.At = time.Now()
	check(s.t, store.WriteResources(s.t.Context(), audit, resources...))
}

func marker(kind string) sample {
	return sample{exported: "sample-" + kind, write: func(s *stores, scope psych.Scope) {
		key := journal.ResourceKey{Kind: kind, Tenant: scope.Tenant, Name: "sample-" + kind}
		s.writeAdmin(journal.AuditRecord{Tenant: scope.Tenant}, journal.Resource{ResourceKey: key, Data: []byte("{}")})
	}}
}

// samples covers the rows that name a step, except for notes. The write function of data that identifies no principal
// gets a Scope without one.
var samples = map[string]sample{
	"Runs": {func(s *stores, scope psych.Scope) { s.finishRun("run", scope, finished) }, rowsOf("runs", "true"), `"type":"record"`},
	"usage totals": {func(s *stores, scope psych.Scope) {
		s.finishRun("usage", scope, journal.TurnStarted{Turn: 1}, journal.ModelCallFinished{Turn: 1, Model: "m"}, finished)
	}, rowsOf("usage_totals", "true"), `"type":"usage"`},
	"budget reservations": {func(s *stores, scope psych.Scope) {
		reservation := journal.Reservation{Tenant: scope.Tenant, RunID: "sample-reservation", At: time.Now()}
		check(s.t, storeext.Resolve(s.journal).Ledger.ReserveUsage(s.t.Context(), reservation, func(journal.Balance) bool { return true }))
	}, rowsOf("usage_reservations", "true"), "sample-reservation"},
	"usage of users": {func(s *stores, scope psych.Scope) {
		used := journal.ModelCallFinished{Turn: 1, Model: "m", PerUser: true}
		seed(s.t, s.journal, "user-usage"+scope.Tenant+scope.Principal, time.Now(), journal.RunStarted{Scope: scope}, journal.TurnStarted{Turn: 1}, used, finished)
		check(s.t, s.runtime.Runs().Delete(s.t.Context(), "user-usage"+scope.Tenant+scope.Principal, "test"))
	}, rowsOf("user_usage", "true"), `"type":"user_usage"`},
	"totals of rules": {countCall, rowsOf("rule_totals", "true"), `"rule":"sample-rule"`},
	"counted calls":   {countCall, rowsOf("counted_calls", "true"), "sample-call"},
	"webhook deliveries": {func(s *stores, scope psych.Scope) {
		s.finishRun("webhook", scope, journal.RunFinished{State: journal.StateCompleted, Webhooks: "hook"})
	}, rowsOf("webhook_outbox", "true"), `"type":"webhook_event"`},
	"memory": {func(s *stores, scope psych.Scope) {
		s.must(s.runtime.AgentMemory(scope, "support").Replace(s.t.Context(), "MEMORY.md", []byte("sample-memory"), psych.MemoryOptions{}))
	}, rowsOf("memory_files", "true"), `"content":"sample-memory"`},
	"schedules": {func(s *stores, scope psych.Scope) {
		check(s.t, addSchedule(s, scope))
	}, rowsOf("schedules", "true"), `"input":"sample-schedule"`},
	"feedback": {func(s *stores, scope psych.Scope) {
		id := "reviewed" + scope.Tenant + scope.Principal // neither the export nor the erasure of the author covers this Run
		seed(s.t, s.journal, id, time.Now().AddDate(0, 0, -2), journal.RunStarted{Scope: psych.Scope{Tenant: "initech"}}, finished)
		s.must(s.runtime.Runs().SetFeedback(s.t.Context(), id, scope, -1, "sample-feedback"))
	}, rowsOf("run_feedback", "true"), `"comment":"sample-feedback"`},
	"audit log": {func(s *stores, scope psych.Scope) {
		s.writeAdmin(journal.AuditRecord{Actor: psych.Scope{Tenant: scope.Tenant, Principal: "ann"}, Tenant: scope.Tenant, Action: "sample.action"})
	}, rowsOf("audit", "action = 'sample.action'"), "sample.action"},
	"token records": {func(s *stores, scope psych.Scope) {
		_, server := harness.Protected(s.t, mcptest.Authority{}, mcptest.Protection{}, mcptest.Tools(harness.Tool("find", nil)))
		run, err := s.runtime.Start(s.t.Context(), scope, harness.Agent(s.t, nil, spec.Server{Name: "s", URL: server.URL(), OAuth: &spec.OAuth{}}), "s__find")
		check(s.t, err)
		s.must(run.Wait(s.t.Context()))
		check(s.t, s.runtime.Runs().Delete(s.t.Context(), run.ID(), "test"))
	}, func(s *stores, scope psych.Scope) bool {
		keys, err := s.tokens.List(s.t.Context(), tokenstore.Owner{Tenant: scope.Tenant, Principal: scope.Principal})
		check(s.t, err)
		return len(keys) > 0
	}, `"type":"grant"`},
	"stdio directories": {func(s *stores, scope psych.Scope) {
		writeFile(s.t, filepath.Join(stdio.Directories(s.launchers, scope)[0].Path, "file"), "text")
	}, func(s *stores, scope psych.Scope) bool {
		files, _ := os.ReadDir(stdio.Directories(s.launchers, scope)[0].Path)
		return len(files) > 0
	}, `"type":"file"`},
	"tenant policy": {exported: `"type":"tenant"`, write: func(s *stores, scope psych.Scope) {
		s.must(s.runtime.Admin().PutTenant(s.t.Context(), scope.Tenant, []byte("{}"), ""))
	}},
	"Specs": {exported: `"type":"spec"`, write: func(s *stores, scope psych.Scope) {
		s.must(s.runtime.Admin().PutSpec(s.t.Context(), scope.Tenant, harness.Agent(s.t, nil), ""))
	}},
	"orders of output schemas": {exported: `"output_schema":{"type":"object","title":"t"}`, write: func(s *stores, scope psych.Scope) {
		ordered := harness.Agent(s.t, func(agent *spec.Spec) {
			agent.Name = "ordered"
			agent.OutputSchema = `{"type":"object","title":"t"}`
		})
		s.must(s.runtime.Admin().PutSpec(s.t.Context(), scope.Tenant, ordered, ""))
	}},
	"skills": {func(s *stores, scope psych.Scope) {
		s.must(s.runtime.Admin().PutSpec(s.t.Context(), scope.Tenant, withSkill(s.t, "skilled", "a"), ""))
	}, rowsOf("skill_holds", "true"), `"type":"skill_file"`},
	"secrets": {exported: `"type":"secret"`, write: func(s *stores, scope psych.Scope) {
		s.must(s.runtime.Admin().PutSecret(s.t.Context(), scope, "key", secret.NewText("value"), ""))
	}},
	"API tokens": {exported: `"type":"token"`, write: func(s *stores, scope psych.Scope) {
		_, _, err := s.runtime.Admin().CreateToken(s.t.Context(), scope.Tenant, admin.Token{Name: scope.Principal, Principal: scope.Principal})
		check(s.t, err)
	}},
	"uses of secrets": marker("secret_use"),
	"purge markers":   marker("purge"),
}

func countCall(s *stores, scope psych.Scope) {
	day := totals.Day(time.Now())
	id := totals.ID{PerUser: true, Principal: scope.Principal, Rule: "sample-rule", Period: day.Name}
	charge := totals.Charge{ID: id, Amount: 1, Max: 1, Expiry: day.Expiry()}
	call := totals.Call{Scope: scope, Key: "sample-call", At: time.Now(), Charges: []totals.Charge{charge}}
	s.must(storeext.Resolve(s.journal).Internal.CountCall(s.t.Context(), call))
}

func sampleOf(row inventory.Row) (sample, bool) {
	if row.Note != nil {
		name := row.Note.Name("sample")
		return sample{func(s *stores, scope psych.Scope) {
			check(s.t, storeext.Resolve(s.journal).Notes.PutNote(s.t.Context(), scope, name, []byte("{}"), row.Note.Lifetime))
			// Some notes expire within a minute, and on a busy machine the test can take longer than that.
			tomorrow := time.Now().Add(24 * time.Hour).UnixNano()
			s.must(s.db.ExecContext(s.t.Context(), `UPDATE notes SET expires_at = $1 WHERE expires_at < $1 AND name = $2`, tomorrow, name))
		}, rowsOf("notes", fmt.Sprintf("name = '%s'", name)), name}, true
	}
	found, ok := samples[row.Name]
	if row.Resource != "" {
		// The marker of the tenant's own erasure, and a tombstone, hold none of its data.
		found.exists = rowsOf(`(SELECT tenant, principal, kind, name, data FROM admin_resources
			UNION ALL SELECT tenant, principal, kind, name, data FROM admin_history) r`,
			fmt.Sprintf("kind = '%s' AND length(data) > 0 AND (kind <> 'purge' OR name <> '')", row.Resource))
	}
	return found, ok
}

// owner returns the Scope under which a row's data is stored.
func owner(row inventory.Row, scope psych.Scope) psych.Scope {
	if row.Erase.TenantOnly {
		scope.Principal = ""
	}
	return scope
}

func TestInventory_RowsAreComplete(t *testing.T) {
	for _, row := range inventory.Rows {
		for what, explained := range map[string]bool{
			"erasure": row.Erase.Applies(lifecycleAnn) || row.Erase.Why != "",
			"export":  row.Export.Applies(lifecycleAnn) || row.Export.Why != "",
			"expiry":  row.Expire.Applies(lifecycleAnn) || row.Expire.Why != "",
			"limit":   (row.Limit.By == "") != (row.Limit.Quota == nil),
		} {
			if !explained {
				t.Errorf("row %q does not declare its %s", row.Name, what)
			}
		}
		if _, ok := sampleOf(row); !ok && hasStep(row) {
			t.Errorf("row %q has no entry in samples", row.Name)
		}
		if row.Note != nil && (row.Note.Lifetime == 0) != (row.Expire.Step == 0) {
			t.Errorf("the lifetime of %q contradicts its expiry", row.Name)
		}
	}
}

func hasStep(row inventory.Row) bool {
	return row.Erase.Step != 0 || row.Export.Step != 0 || row.Expire.Step != 0
}

func TestInventory_RejectsUnlistedNotes(t *testing.T) {
	notes := storeext.Resolve(harness.NewStore(t)).Notes
	for name, ttl := range map[string]time.Duration{
		"other/1": time.Hour, "messages2/1": time.Hour, inventory.MessageKey.Name("permanent"): 0, inventory.MessageKey.Name("late"): 2 * inventory.MessageKey.Lifetime,
	} {
		if err := notes.PutNote(t.Context(), lifecycleAnn, name, []byte("1"), ttl); err == nil {
			t.Errorf("the note %s was stored for %s", name, ttl)
		}
	}
}

func TestInventory_DescribesTheStores(t *testing.T) {
	t.Parallel()
	eachStore(t, func(s *stores) {
		t, ctx := s.t, s.t.Context()
		for _, table := range s.tables {
			if !slices.ContainsFunc(inventory.Rows, func(row inventory.Row) bool { return slices.Contains(row.Tables, table) }) {
				t.Errorf("table %s has no row in the inventory", table)
			}
		}
		s.launchers = map[string]launcher.Config{"files": {Command: []string{"true"}, Home: t.TempDir()}}
		s.runtime = harness.Start(t, psych.Options{
			Store: s.journal, Model: harness.ByInput(), MCP: &psych.MCP{TokenStore: s.tokens}, Launchers: s.launchers, Lease: 5 * time.Minute,
			SecretKeys: []secret.Text{secret.NewText("a-key-for-this-test-only")},
		})
		acme, other := psych.Scope{Tenant: "acme"}, psych.Scope{Tenant: "globex", Principal: "ann"}
		s.each(func(row inventory.Row, item sample) {
			for _, scope := range slices.Compact([]psych.Scope{owner(row, lifecycleAnn), owner(row, bob), owner(row, other)}) {
				item.write(s, scope)
			}
		})
		s.wantExport(lifecycleAnn)
		s.wantExport(acme)

		check(t, s.runtime.Admin().Erase(ctx, lifecycleAnn))
		s.wantStored("the erasure of ann", lifecycleAnn, func(row inventory.Row) bool { return !row.Erase.Applies(lifecycleAnn) })
		s.wantStored("the erasure of ann", bob, func(inventory.Row) bool { return true })
		check(t, s.runtime.Admin().EraseTenant(ctx, acme.Tenant))
		s.wantStored("the erasure of acme", acme, func(row inventory.Row) bool { return !row.Erase.Applies(acme) })
		s.must(s.runtime.Sweep(ctx))
		s.wantStored("the erasure of acme and an early sweep", other, func(inventory.Row) bool { return true })

		s.must(s.db.ExecContext(ctx, `UPDATE notes SET expires_at = 1 WHERE expires_at < 9223372036854775807`)) // not the permanent ones
		for _, table := range []string{"rule_totals", "counted_calls", "user_usage"} {
			s.must(s.db.ExecContext(ctx, `UPDATE `+table+` SET expires_at = 1`))
		}
		s.must(s.db.ExecContext(ctx, `UPDATE skill_holds SET used_at = 1`))
		s.must(s.db.ExecContext(ctx, `DELETE FROM admin_history WHERE name = 'skilled'`))
		s.expireTokens()
		check(t, s.runtime.SetRetention(journal.Retention{Runs: journal.Day}))
		s.must(s.runtime.Sweep(ctx))
		s.wantStored("the sweep", other, func(row inventory.Row) bool { return row.Expire.Step == 0 })
		s.wantSweptTablesEmpty()
	})
}

// expireTokens moves the expiry of each stored token into the past.
func (s *stores) expireTokens() {
	expiry := regexp.MustCompile(`"expires":"\d{4}`)
	check(s.t, tokenstore.Scan(s.t.Context(), s.tokens, func(key tokenstore.Key, record tokenstore.Record) error {
		_, err := s.tokens.Swap(s.t.Context(), key, record.Version, expiry.ReplaceAll(record.Value, []byte(`"expires":"2001`)))
		return err
	}))
}

// each calls visit for the rows that name a step.
func (s *stores) each(visit func(inventory.Row, sample)) {
	for _, row := range inventory.Rows {
		if item, ok := sampleOf(row); ok && hasStep(row) {
			visit(row, item)
		}
	}
}

func (s *stores) wantExport(scope psych.Scope) {
	var out strings.Builder
	if scope.Principal == "" {
		check(s.t, s.runtime.Admin().ExportTenant(s.t.Context(), scope.Tenant, &out))
	} else {
		check(s.t, s.runtime.Admin().Export(s.t.Context(), scope, &out))
	}
	s.each(func(row inventory.Row, item sample) {
		if got := strings.Contains(out.String(), item.exported); got != row.Export.Applies(scope) {
			s.t.Errorf("%s: in the export of %s = %t", row.Name, scope, got)
		}
	})
	if strings.Contains(out.String(), "globex") || strings.Contains(out.String(), `"bob"`) != (scope.Principal == "") {
		s.t.Errorf("the export of %s has the wrong Scopes:\n%s", scope, &out)
	}
}

func (s *stores) wantStored(after string, scope psych.Scope, want func(inventory.Row) bool) {
	s.each(func(row inventory.Row, item sample) {
		if got := item.exists(s, owner(row, scope)); got != want(row) {
			s.t.Errorf("%s: stored for %s after %s = %t", row.Name, scope, after, got)
		}
	})
}

func (s *stores) wantSweptTablesEmpty() {
	s.each(func(row inventory.Row, _ sample) {
		for _, table := range row.Tables {
			name, inJournal := strings.CutPrefix(table, "psych_journal.")
			if inJournal && row.Expire.Step != 0 && len(column(s.t, s.db, "SELECT 'row' FROM "+name)) > 0 {
				s.t.Errorf("table %s has rows after the sweep", table)
			}
		}
	})
}
