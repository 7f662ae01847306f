package tenants_test

import (
	"context"
	"database/sql"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/model"
)

func memoryMust[T any](value T, err error) func(testing.TB) T {
	return func(t testing.TB) T {
		t.Helper()
		check(t, err)
		return value
	}
}

// database is a journal with direct access to its tables.
type database struct {
	store journal.Store
	*sql.DB
}

func forEachDatabase(t *testing.T, test func(*testing.T, database)) {
	run := func(t *testing.T, store journal.Store, driver, address string) {
		db := memoryMust(sql.Open(driver, address))(t)
		t.Cleanup(func() { db.Close(); store.Close() })
		test(t, database{store, db})
	}
	t.Run("SQLite", func(t *testing.T) {
		t.Parallel()
		path := filepath.Join(t.TempDir(), "journal.db")
		run(t, memoryMust(sqlite.Open(t.Context(), path))(t), "sqlite", path+"?_pragma=busy_timeout(30000)")
	})
	t.Run("PostgreSQL", func(t *testing.T) {
		t.Parallel()
		url := postgrestest.Start(t).Database()
		separator := map[bool]string{false: "?", true: "&"}[strings.Contains(url, "?")]
		run(t, memoryMust(postgres.Open(t.Context(), url))(t), "pgx", url+separator+"search_path=psych_journal")
	})
}

// numberedLines returns text in which every line is different.
func numberedLines(count int) string {
	var text strings.Builder
	for i := range count {
		fmt.Fprintf(&text, "line %d é\n", i)
	}
	return text.String()
}

type modelFunc func(context.Context, model.Request) (model.Response, error)

func (f modelFunc) Generate(ctx context.Context, request model.Request, _ func(string)) (model.Response, error) {
	return f(ctx, request)
}

// callThenRepeat calls the tool that the user's message names, with the arguments that follow the
// name, and then responds with the result.
func callThenRepeat(_ context.Context, request model.Request) (model.Response, error) {
	last := request.Messages[len(request.Messages)-1]
	if last.Role == model.RoleTool {
		return harness.Say(last.Text), nil
	}
	name, arguments, _ := strings.Cut(last.Text, " ")
	return harness.Ask(harness.Call(fmt.Sprint("call", len(request.Messages)), name, arguments)), nil
}

func memoryWait(t testing.TB, run *psych.Run, want journal.RunState) psych.Result {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	result, err := run.Wait(ctx)
	if result.State != want {
		t.Fatalf("state = %q (%v), want %q", result.State, err, want)
	}
	return result
}

func wantNothingCharged(t testing.TB, runtime *psych.Runtime) {
	t.Helper()
	harness.Eventually(t, "only the cache uses the budget", func() bool {
		usage := runtime.Memory()
		return usage == psych.MemoryUsage{Limit: usage.Limit, Cached: usage.Cached}
	})
}
