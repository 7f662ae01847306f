package storage_test

import (
	"context"
	"database/sql"
	"math"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/storage/sqljournal"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/secret"
)

// cost is what the database has done for one request. Background polls have another context, and so do not count.
type cost struct {
	statements []string
	commits    int
	// before, if set, is called before each statement, which fails with its error.
	before func(statement string) error
}

type costKey struct{}

func (c *cost) in(ctx context.Context) context.Context { return context.WithValue(ctx, costKey{}, c) }

func costOf(ctx context.Context) *cost {
	if c, ok := ctx.Value(costKey{}).(*cost); ok {
		return c
	}
	return &cost{}
}

// countingDB is a [sqljournal.DB] that adds to the [cost] in the context.
type countingDB struct{ db *database }

func (c countingDB) Dialect() sqljournal.Dialect { return (&explainer{db: c.db}).Dialect() }

func (c countingDB) Read(ctx context.Context, read func(context.Context, sqljournal.Querier) error) error {
	return read(ctx, countingSession{c.db.DB})
}

func (c countingDB) Write(ctx context.Context, write func(context.Context, sqljournal.Tx) error) error {
	tx, err := c.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if c.db.file != "" { // a transaction that starts with a read does not wait for the write lock
		must(tx.Exec(`UPDATE journal_schema SET deletions = deletions`))
	}
	if err := write(ctx, countingSession{tx}); err != nil {
		return err
	}
	costOf(ctx).commits++
	return tx.Commit()
}

type countingSession struct {
	conn interface {
		QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
		ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
	}
}

func count(ctx context.Context, statement string) (string, error) {
	c := costOf(ctx)
	// A request polls the stored configuration unless that was done very recently, which depends on the machine's speed.
	if !strings.HasPrefix(statement, "SELECT revision,") {
		c.statements = append(c.statements, strings.Join(strings.Fields(statement), " "))
	}
	if c.before != nil {
		if err := c.before(statement); err != nil {
			return "", err
		}
	}
	return strings.ReplaceAll(statement, "psych_journal.", ""), nil
}

func (s countingSession) Query(ctx context.Context, each func(sqljournal.Row) error, query string, args ...any) error {
	query, err := count(ctx, query)
	if err != nil {
		return err
	}
	rows, err := s.conn.QueryContext(ctx, query, args...)
	if err != nil {
		return err
	}
	defer rows.Close()
	for rows.Next() {
		if err := each(rows); err != nil {
			return err
		}
	}
	return rows.Err()
}

func (s countingSession) Exec(ctx context.Context, statement string, args ...any) (int64, error) {
	statement, err := count(ctx, statement)
	if err != nil {
		return 0, err
	}
	result, err := s.conn.ExecContext(ctx, statement, args...)
	if err != nil {
		return 0, err
	}
	return result.RowsAffected()
}

type features = sqljournal.Store

// countingStore is a built-in SQL store on a [countingDB]. Only appends, leases and listings go to the real one.
type countingStore struct {
	journal.Store
	*features
}

// openCounting opens a location, with a content key if isEncrypted is set. It returns the real store too.
func openCounting(l *location, isEncrypted bool) (*countingStore, sqlStore) {
	var keys []secret.Text
	if isEncrypted {
		keys = append(keys, contentKey)
	}
	inner := l.open(keys...)
	s := &countingStore{inner, sqljournal.New(countingDB{l.database}, math.MaxInt)}
	check(sqljournal.Unlock(l.t.Context(), s.features, sqljournal.Opening{Keys: keys, IsMarked: isEncrypted}))
	sqljournal.Identify(s.features, s)
	return s, inner
}

func (s *countingStore) Read(ctx context.Context, runID string, after int64) ([]journal.Record, error) {
	return sqljournal.Read(ctx, s.features, runID, after)
}

func (s *countingStore) Runs(ctx context.Context, query journal.Query) ([]journal.Summary, error) {
	must(count(ctx, "Runs"))
	return s.Store.Runs(ctx, query)
}

func (*countingStore) Close() error { return nil }

// unwrapping is the manual's wrapper, which has no ReadPage method.
type unwrapping struct{ journal.Store }

func (u unwrapping) Unwrap() journal.Store { return u.Store }

// costAPI sends requests as ann, who is also an admin of her tenant.
type costAPI struct {
	t       *testing.T
	runtime *psych.Runtime
	handler http.Handler
}

func newCostAPI(t *testing.T, store journal.Store) costAPI {
	runtime := must(psych.New(psych.Options{Store: store, Model: psych.OpenAI(mcptest.NewModel(t).URL(), nil)}))
	t.Cleanup(func() { runtime.Close(context.Background()) })
	callers := access.Known{"ann": {Scope: ann, Roles: []access.Role{access.Approver, access.Admin}}}
	return costAPI{t, runtime, httpapi.New(httpapi.Options{Runtime: runtime, Access: callers})}
}

func (a costAPI) try(c *cost, method, path string) *httptest.ResponseRecorder {
	request := httptest.NewRequestWithContext(c.in(a.t.Context()), method, path, nil)
	request.Header.Set("Authorization", "Bearer ann")
	response := httptest.NewRecorder()
	a.handler.ServeHTTP(response, request)
	return response
}

func (a costAPI) do(method, path string) (body string, c *cost) {
	a.t.Helper()
	c = &cost{}
	response := a.try(c, method, path)
	if response.Code != http.StatusOK {
		a.t.Fatalf("%s %s: %d %s", method, path, response.Code, response.Body)
	}
	return response.Body.String(), c
}
