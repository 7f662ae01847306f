package sqlite

import (
	"context"
	"database/sql"
	"errors"

	driver "modernc.org/sqlite"
)

// FirstLayout creates the tables of journal schema 1.
var FirstLayout = layouts[0]

// PagesRead returns how many pages the store's reads have visited, in the cache or in the file. SQLite counts them for each
// connection, so PagesRead also limits the store to one connection for reads.
func (s *Store) PagesRead(ctx context.Context) (pages int, err error) {
	err = s.file.Read(ctx, func(ctx context.Context, db *sql.DB) error {
		db.SetMaxOpenConns(1)
		conn, err := db.Conn(ctx)
		if err != nil {
			return err
		}
		defer conn.Close()
		return conn.Raw(func(raw any) error {
			status := raw.(driver.DBStatus)
			hits, _, hitsErr := status.Status(driver.DBStatusCacheHit, false)
			misses, _, missesErr := status.Status(driver.DBStatusCacheMiss, false)
			pages = hits + misses
			return errors.Join(hitsErr, missesErr)
		})
	})
	return pages, err
}
