package sqlitefile

import (
	"context"
	"database/sql"
	"path/filepath"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/storage/schemaversion"
)

// A test cannot cause a power loss, so it checks the settings that make commits durable.
func TestOpen_ConfiguresDurabilityOnAllConnections(t *testing.T) {
	file, err := Open(t.Context(), filepath.Join(t.TempDir(), "kept.db"), Options{
		What: "the store", Forget: true, Migrate: func(context.Context, *sql.Tx) error { return nil },
	})
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	for _, db := range []*sql.DB{file.writing, file.reading} {
		for pragma, want := range map[string]string{"journal_mode": "wal", "synchronous": "2", "fullfsync": "1", "secure_delete": "1"} {
			var got string
			if err := db.QueryRowContext(t.Context(), "PRAGMA "+pragma).Scan(&got); err != nil || got != want {
				t.Errorf("%s is %q (%v)", pragma, got, err)
			}
		}
	}
}

func TestOpen_ReportsThatItWaitsForAnotherMigration(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "shared.db")
	options := Options{What: "the store", Migrate: func(context.Context, *sql.Tx) error { return nil }}
	var migration *sql.Tx
	var reports []string
	ctx := schemaversion.OnWait(t.Context(), func(message string) {
		reports = append(reports, message)
		migration.Commit()
	})
	first, err := Open(ctx, path, options)
	if err != nil {
		t.Fatal(err)
	}
	defer first.Close()
	if migration, err = first.writing.BeginTx(ctx, nil); err != nil {
		t.Fatal(err)
	}
	second, err := Open(ctx, path, options)
	if err != nil {
		t.Fatal(err)
	}
	defer second.Close()
	if len(reports) != 1 || !strings.Contains(reports[0], "locked the store") {
		t.Errorf("the reports are %q", reports)
	}
}

// SQLite reports max_page_count with the same error as a full disk.
func TestWrite_ReportsFullDisk(t *testing.T) {
	file, err := Open(t.Context(), filepath.Join(t.TempDir(), "full.db"), Options{
		What: "the store", Migrate: func(ctx context.Context, tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, "CREATE TABLE IF NOT EXISTS filled (bytes BLOB)")
			return err
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	err = file.Write(t.Context(), func(ctx context.Context, tx *sql.Tx) error {
		if _, err := tx.ExecContext(ctx, "PRAGMA max_page_count = 3"); err != nil {
			return err
		}
		_, err := tx.ExecContext(ctx, "INSERT INTO filled VALUES (zeroblob(1000000))")
		return err
	})
	if failure.KindOf(err) != failure.KindBusy || !strings.HasSuffix(err.Error(), "because the disk is full") {
		t.Error(err)
	}
}
