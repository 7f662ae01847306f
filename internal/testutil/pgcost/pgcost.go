// Package pgcost counts the work of a PostgreSQL server. Unlike durations, the counts do not depend on the machine or its
// load.
package pgcost

import (
	"context"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

// Meter measures a database on a server of its own. Only the test's goroutine may use it.
type Meter struct {
	// URL is the address of the database, which is empty at first.
	URL string

	tb         testing.TB
	connection *pgx.Conn
}

// Cost is what the server has done for one operation.
type Cost struct {
	// Pages counts buffer accesses, whether or not they reach the disk.
	Statements, Pages int
	// Heaviest is the statement with the most pages.
	Heaviest string
}

// Start starts a server. It runs without autovacuum, so its statistics change only when the test analyzes a table.
func Start(tb testing.TB) *Meter {
	tb.Helper()
	server := postgrestest.Start(tb)
	server.Do("postgres", `ALTER SYSTEM SET shared_preload_libraries = pg_stat_statements`)
	server.Do("postgres", `ALTER SYSTEM SET autovacuum = off`)
	server.Crash()
	server.Resume()
	url := server.Database()
	connection, err := pgx.Connect(tb.Context(), url+"?search_path=psych_journal,public")
	testfail.On(tb, err)
	tb.Cleanup(func() { _ = connection.Close(context.Background()) })
	m := &Meter{URL: url, tb: tb, connection: connection}
	m.Exec(`CREATE EXTENSION pg_stat_statements; SET pg_stat_statements.track = none; SET jit = off`)
	return m
}

// Exec runs statements in the journal's schema, without counting them. All calls share one session.
func (m *Meter) Exec(statements string) {
	m.tb.Helper()
	_, err := m.connection.Exec(m.tb.Context(), statements)
	testfail.On(m.tb, err)
}

// Number is like [Meter.Exec] for a query that returns one integer.
func (m *Meter) Number(query string) (n int) {
	m.tb.Helper()
	testfail.On(m.tb, m.connection.QueryRow(m.tb.Context(), query).Scan(&n))
	return n
}

// Measure returns the cost of the statements that other connections complete during an operation.
func (m *Meter) Measure(operation func()) (cost Cost) {
	m.tb.Helper()
	m.Exec(`SELECT pg_stat_statements_reset()`)
	operation()
	const totals = `SELECT coalesce(sum(calls), 0), coalesce(sum(pages), 0), coalesce((array_agg(query ORDER BY pages DESC))[1], '')
		FROM (SELECT query, calls, shared_blks_hit + shared_blks_read AS pages FROM pg_stat_statements) AS statements`
	testfail.On(m.tb, m.connection.QueryRow(m.tb.Context(), totals).Scan(&cost.Statements, &cost.Pages, &cost.Heaviest))
	return cost
}

// Scans returns how often a table or one of its indexes is scanned during an operation. A connection may publish its
// counts only when it closes, so the operation must close all of its connections, and no others may be open.
func (m *Meter) Scans(table string, operation func()) int {
	m.tb.Helper()
	return m.growth(table, "seq_scan + idx_scan", operation)
}

// RowsRead is like [Meter.Scans], but returns the number of rows that the scans read.
func (m *Meter) RowsRead(table string, operation func()) int {
	m.tb.Helper()
	return m.growth(table, "seq_tup_read + idx_tup_fetch", operation)
}

// growth returns how much an operation adds to counter, which is an expression on a table's row in pg_stat_user_tables.
func (m *Meter) growth(table, counter string, operation func()) int {
	m.tb.Helper()
	before := m.countSoFar(table, counter)
	operation()
	return m.countSoFar(table, counter) - before
}

func (m *Meter) countSoFar(table, counter string) int {
	m.tb.Helper()
	const others = `SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid()`
	deadline := time.Now().Add(testenv.HangTimeout)
	for m.Number(others) > 0 {
		if time.Now().After(deadline) {
			m.tb.Fatal("another connection to the database is still open")
		}
		time.Sleep(10 * time.Millisecond)
	}
	m.Exec(`SELECT pg_stat_force_next_flush()`) // of this connection's own counts
	return m.Number(`SELECT ` + counter + ` FROM pg_stat_user_tables WHERE relid = '` + table + `'::regclass`)
}
