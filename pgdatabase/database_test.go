package pgdatabase_test

import (
	"context"
	"errors"
	"testing"
	"testing/fstest"

	"github.com/jackc/pgx/v5"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/pgdatabase"
	"github.com/psych-systems/psych-go/pgdatabase/postgrestest"
)

func TestWrite_ReportsFullDiskAsBusyWithoutRetrying(t *testing.T) {
	db, err := pgdatabase.Open(t.Context(), postgrestest.Start(t).Database(), pgdatabase.Options{What: "the store", Schema: "test", Migrations: fstest.MapFS{}})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	attempts := 0
	err = db.Write(t.Context(), func(ctx context.Context, tx pgx.Tx) error {
		attempts++
		_, err := tx.Exec(ctx, `DO $$ BEGIN RAISE disk_full; END $$`)
		return err
	})
	if failure.KindOf(err) != failure.KindBusy || !errors.Is(err, pgdatabase.ErrAway) || attempts != 1 ||
		err.Error() != "the store cannot be written, because the disk is full" {
		t.Errorf("after %d attempts: %v", attempts, err)
	}
}
