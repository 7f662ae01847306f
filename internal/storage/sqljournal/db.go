// Package sqljournal implements the journal's optional interfaces once for SQLite and PostgreSQL.
//
// Statements use the SQL that both databases accept, with $n placeholders and table names in the
// schema psych_journal. The SQLite adapter removes the schema name.
package sqljournal

import (
	"context"
	"encoding/json"
	"strings"
	"unicode/utf8"
)

// Dialect identifies a database system.
type Dialect string

// The supported dialects.
const (
	SQLite   Dialect = "sqlite"
	Postgres Dialect = "postgres"
)

// Pick returns its first argument if d is SQLite, and its second if d is PostgreSQL.
func (d Dialect) Pick(sqlite, postgres string) string {
	if d == SQLite {
		return sqlite
	}
	return postgres
}

// Row is one row of a result.
type Row interface {
	Scan(dest ...any) error
}

// Hints are SQL comments that tell a [Querier] how to run the query that contains them.
const (
	// HintIndexed marks a query that is always quick, because it finds each row with one index lookup.
	HintIndexed = `/* indexed */ `
	// HintGenerated marks a query whose text is built at run time, as from a search filter. Such queries have too many
	// variants to be cached as prepared statements.
	HintGenerated = `/* generated */ `
	// HintReplanned marks a query whose best plan depends on its arguments, which must be strings or integers. After five
	// executions of a prepared statement, PostgreSQL may change to a plan for average arguments. So this query is not
	// prepared.
	HintReplanned = `/* replanned */ `
)

// Querier runs queries.
type Querier interface {
	// Query runs a query, and passes every row of the result to the callback each. The callback must not run another
	// statement.
	Query(ctx context.Context, each func(Row) error, query string, args ...any) error
}

// Tx is a write transaction. In SQLite it is exclusive. In PostgreSQL it is READ COMMITTED.
type Tx interface {
	Querier
	// Exec runs a statement and returns the number of affected rows.
	Exec(ctx context.Context, statement string, args ...any) (int64, error)
}

// DB is a journal's database. Read and Write call their function again after a transient failure,
// which in PostgreSQL includes a commit whose response was lost. They return the function's own
// errors unchanged, and convert those of the driver.
type DB interface {
	Dialect() Dialect
	// Read runs queries outside a transaction.
	Read(ctx context.Context, read func(context.Context, Querier) error) error
	// Write runs write in one durable transaction, which it rolls back on error.
	Write(ctx context.Context, write func(context.Context, Tx) error) error
}

// Collect runs a query and returns its rows, each converted to a T by scan.
func Collect[T any](ctx context.Context, q Querier, scan func(Row) (T, error), query string, args ...any) ([]T, error) {
	var found []T
	err := q.Query(ctx, func(row Row) error {
		value, err := scan(row)
		found = append(found, value)
		return err
	}, query, args...)
	if err != nil {
		return nil, err
	}
	return found, nil
}

// Select runs a query outside a transaction and returns its rows, each converted to a T by scan. It retries after a
// transient failure, as [DB.Read] does.
func Select[T any](ctx context.Context, db DB, scan func(Row) (T, error), query string, args ...any) (found []T, err error) {
	err = db.Read(ctx, func(ctx context.Context, q Querier) (err error) {
		found, err = Collect(ctx, q, scan, query, args...)
		return err
	})
	return found, err
}

// SelectValue returns the first row of a query that has one column, or the zero value if there is none.
func SelectValue[T any](ctx context.Context, db DB, query string, args ...any) (value T, err error) {
	found, err := Select(ctx, db, Value[T], query, args...)
	if len(found) == 0 {
		return value, err
	}
	return found[0], err
}

// ForEach runs a query outside a transaction, and passes every row to the callback each. After a transient failure the
// query is retried from its start, so the callback may receive the same row more than once.
func ForEach(ctx context.Context, db DB, each func(Row) error, query string, args ...any) error {
	return db.Read(ctx, func(ctx context.Context, q Querier) error { return q.Query(ctx, each, query, args...) })
}

// Into returns a function that scans a row into dest.
func Into(dest ...any) func(Row) error { return func(row Row) error { return row.Scan(dest...) } }

// Exec runs one statement in its own transaction and returns the number of affected rows.
func Exec(ctx context.Context, db DB, statement string, args ...any) (affected int64, err error) {
	err = db.Write(ctx, func(ctx context.Context, tx Tx) (err error) {
		affected, err = tx.Exec(ctx, statement, args...)
		return err
	})
	return affected, err
}

// Value scans a row that has one column.
func Value[T any](row Row) (value T, err error) {
	err = row.Scan(&value)
	return value, err
}

// Storable reports whether a PostgreSQL TEXT column can hold text.
func Storable(text string) bool { return utf8.ValidString(text) && !strings.Contains(text, "\x00") }

// inList returns the SQL to put after an expression to test whether it is in a list, such as " = ANY($1)". The argument
// for the placeholder must come from listArg.
func (d Dialect) inList(placeholder string) string {
	return d.Pick(` IN (SELECT value FROM json_each(`+placeholder+`))`, ` = ANY(`+placeholder+`)`)
}

func listArg[T int64 | string](d Dialect, values []T) any {
	if d == Postgres {
		return values
	}
	encoded, _ := json.Marshal(values) // integers and strings always encode
	return string(encoded)
}

// indexedBy returns the clause that forces SQLite to use the named index, or "" for PostgreSQL. SQLite's planner has no
// statistics with which to choose an index.
func (d Dialect) indexedBy(index string) string { return d.Pick(" INDEXED BY "+index, "") }

// ExecAll runs statements in order.
func ExecAll(ctx context.Context, tx Tx, statements []Statement) error {
	for _, statement := range statements {
		if _, err := tx.Exec(ctx, statement.SQL, statement.Args...); err != nil {
			return err
		}
	}
	return nil
}
