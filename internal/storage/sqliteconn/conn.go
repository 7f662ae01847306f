// Package sqliteconn adds a cache of prepared statements to SQLite connections. It avoids what
// database/sql allocates for each statement of a transaction: a handle and a copy of the arguments.
// It also copies databases for backups.
package sqliteconn

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"

	"modernc.org/sqlite"
)

// maxPrepared limits a connection's cache, in case a caller generates its SQL.
const maxPrepared = 256

// Cached holds a statement's positional arguments. If a statement's only argument is a *Cached, the connection
// keeps the statement prepared. The caller must close the statement's rows before running it again on the same
// connection.
type Cached struct {
	Args []any
	// Indexed marks a query that finds each row with one index step. database/sql can cancel it between rows, so the
	// driver need not watch the context, which costs a goroutine per row.
	Indexed bool
}

// Open returns a pool of connections that accept [Cached].
func Open(base driver.Driver, source string) *sql.DB { return sql.OpenDB(connector{base, source}) }

type connector struct {
	base   driver.Driver
	source string
}

// Driver implements [driver.Connector].
func (c connector) Driver() driver.Driver { return c.base }

// Connect implements [driver.Connector].
func (c connector) Connect(context.Context) (driver.Conn, error) {
	opened, err := c.base.Open(c.source)
	if err != nil {
		return nil, err
	}
	return &conn{baseConn: opened.(baseConn), prepared: map[string]statement{}}, nil
}

// baseConn and statement are the interfaces that modernc.org/sqlite implements.
type (
	baseConn interface {
		driver.Conn
		driver.ConnBeginTx
		driver.ConnPrepareContext
		driver.ExecerContext
		driver.QueryerContext
		driver.Pinger
		driver.SessionResetter
		driver.Validator
		sqlite.DBStatus // lets a test count the pages that a query reads
	}
	statement interface {
		driver.Stmt
		driver.StmtExecContext
		driver.StmtQueryContext
	}
)

// conn needs no lock, because database/sql serializes its use.
type conn struct {
	baseConn
	prepared map[string]statement
	// args is reused. The driver copies the values when it binds them.
	args []driver.NamedValue
}

// CheckNamedValue implements [driver.NamedValueChecker].
func (*conn) CheckNamedValue(arg *driver.NamedValue) error {
	if _, ok := arg.Value.(*Cached); ok {
		return nil
	}
	return driver.ErrSkip
}

// ExecContext implements [driver.ExecerContext].
func (c *conn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	defer c.releaseArgs()
	switch prepared, args, err := c.lookup(ctx, query, args); {
	case err != nil:
		return nil, err
	case prepared == nil:
		return c.baseConn.ExecContext(ctx, query, args)
	default:
		return prepared.ExecContext(ctx, args)
	}
}

// QueryContext implements [driver.QueryerContext].
func (c *conn) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	defer c.releaseArgs()
	if len(args) == 1 {
		if cached, ok := args[0].Value.(*Cached); ok && cached.Indexed {
			ctx = context.WithoutCancel(ctx)
		}
	}
	switch prepared, args, err := c.lookup(ctx, query, args); {
	case err != nil:
		return nil, err
	case prepared == nil:
		return c.baseConn.QueryContext(ctx, query, args)
	default:
		return prepared.QueryContext(ctx, args)
	}
}

// lookup returns the cached statement, which may be nil, and the arguments for the driver.
func (c *conn) lookup(ctx context.Context, query string, args []driver.NamedValue) (statement, []driver.NamedValue, error) {
	var cached *Cached
	if len(args) == 1 {
		cached, _ = args[0].Value.(*Cached)
	}
	if cached == nil {
		return nil, args, nil
	}
	for i, arg := range cached.Args {
		value, err := driver.DefaultParameterConverter.ConvertValue(arg)
		if err != nil {
			return nil, nil, fmt.Errorf("argument %d: %w", i+1, err)
		}
		c.args = append(c.args, driver.NamedValue{Ordinal: i + 1, Value: value})
	}
	prepared := c.prepared[query]
	if prepared == nil && len(c.prepared) < maxPrepared {
		fresh, err := c.PrepareContext(ctx, query)
		if err != nil {
			return nil, nil, err
		}
		prepared = fresh.(statement)
		c.prepared[query] = prepared
	}
	return prepared, c.args, nil
}

func (c *conn) releaseArgs() {
	clear(c.args)
	c.args = c.args[:0]
}

// Close implements [driver.Conn]. SQLite keeps the file open until all statements are closed.
func (c *conn) Close() (err error) {
	for _, prepared := range c.prepared {
		err = errors.Join(err, prepared.Close())
	}
	clear(c.prepared)
	return errors.Join(err, c.baseConn.Close())
}
