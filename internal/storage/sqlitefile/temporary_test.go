package sqlitefile

import (
	"context"
	"database/sql"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/psych-systems/psych-go/internal/storage/sqliteconn"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

// SQLite's temporary directory is a setting of the process, so each way to rebuild runs in a process of its own, in
// which only the database's directory is writable.
func TestRebuild_NeedsNoTemporaryDirectory(t *testing.T) {
	const pathVariable = "PSYCH_REBUILT_DATABASE"
	for name, rebuild := range map[string]func(*testing.T, string) error{
		"vacuum": func(t *testing.T, path string) error { return sqliteconn.Vacuum(t.Context(), path) },
		"open": func(t *testing.T, path string) error {
			file := openWith(t, path, `SELECT 1`)
			defer file.Close()
			return file.Read(t.Context(), func(ctx context.Context, db *sql.DB) error {
				_, err := db.ExecContext(ctx, sqliteconn.Rebuild)
				return err
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			if path := os.Getenv(pathVariable); path != "" {
				testfail.On(t, rebuild(t, path))
				return
			}
			bwrap := testenv.Program(t, "bwrap")
			directory := filepath.Join(t.TempDir(), "ann's data")
			testfail.On(t, os.Mkdir(directory, 0o700))
			path := filepath.Join(directory, "kept.db")
			// The remaining row exceeds SQLite's page cache, so the copy needs a file.
			file := openWith(t, path, `CREATE TABLE t (b); INSERT INTO t VALUES (zeroblob(4e6)), (zeroblob(4e6)); DELETE FROM t WHERE rowid = 1`)
			testfail.On(t, file.Close())

			self, err := os.Executable()
			testfail.On(t, err)
			child := exec.CommandContext(t.Context(), bwrap, "--ro-bind", "/", "/", "--dev", "/dev", "--bind", directory, directory,
				self, "-test.run=^"+t.Name()+"$")
			child.Env = []string{pathVariable + "=" + path}
			if out, err := child.CombinedOutput(); err != nil {
				t.Fatalf("%v\n%s", err, out)
			}
			rebuilt, err := os.Stat(path)
			testfail.On(t, err)
			if size := rebuilt.Size(); size < 4e6 || size > 5e6 {
				t.Errorf("the database has %d bytes, want those of one row", size)
			}
			if entries, err := os.ReadDir(directory); err != nil || len(entries) != 1 {
				t.Errorf("the directory holds %v, %v; want only the database", entries, err)
			}
		})
	}
}

func openWith(t *testing.T, path, statements string) *File {
	t.Helper()
	file, err := Open(t.Context(), path, Options{What: "the store", Migrate: func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, statements)
		return err
	}})
	testfail.On(t, err)
	return file
}
