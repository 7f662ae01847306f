package deployment

import (
	"context"
	"fmt"
	"os"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/storage/sqliteconn"
)

// Vacuum returns the free space in the SQLite stores to the file system. It reports the bytes of each database, with
// its write-ahead log, before and after.
func (d *Deployment) Vacuum(ctx context.Context, report func(path string, before, after int64)) error {
	paths := d.sqliteFiles()
	if len(paths) == 0 {
		return d.Errorf("no store is in SQLite; in PostgreSQL, autovacuum makes space reusable, and VACUUM FULL returns it")
	}
	for _, path := range paths {
		if _, err := os.Stat(path); err != nil {
			return invalid(fmt.Sprintf("cannot vacuum %s: %v; check --config", path, err), err)
		}
		before := databaseSize(path)
		if err := sqliteconn.Vacuum(ctx, path); err != nil {
			return failure.New(failure.KindInternal, fmt.Sprintf("cannot vacuum %s, whose data is unchanged: %v", path, err), err)
		}
		report(path, before, databaseSize(path))
	}
	return nil
}

func databaseSize(path string) (size int64) {
	for _, file := range []string{path, path + "-wal"} {
		if info, err := os.Stat(file); err == nil {
			size += info.Size()
		}
	}
	return size
}
