package sqlite

import (
	"context"
	"database/sql"

	"github.com/psych-systems/psych-go/internal/storage/sqliteconn"
)

// cachedTx runs a transaction's statements through its connection's cache.
type cachedTx struct {
	tx     *sql.Tx
	cached sqliteconn.Cached
}

func (c *cachedTx) QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	c.cached.Args = args
	return c.tx.QueryContext(ctx, translate(query), &c.cached)
}

func (c *cachedTx) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	c.cached.Args = args
	return c.tx.ExecContext(ctx, translate(query), &c.cached)
}
