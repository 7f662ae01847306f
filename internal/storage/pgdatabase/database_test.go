//testenv:gate This package has no quick test.

package pgdatabase_test

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/jackc/pgx/v5"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/storage/pgdatabase"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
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

func TestTold_DistinguishesSlowStatementFromOutage(t *testing.T) {
	ctx := t.Context()
	db, err := pgdatabase.Open(ctx, postgrestest.Start(t).Database(), pgdatabase.Options{What: "the store"})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	expect := func(cause error, want string) {
		t.Helper()
		if err := db.Told(ctx, "read", cause); !errors.Is(err, pgdatabase.ErrAway) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v is reported as %q, want %q", cause, err, want)
		}
	}
	expect(context.DeadlineExceeded, "cannot be reached") // no attempt has had a response
	_, cancelled := db.Pool().Exec(ctx, `SET LOCAL statement_timeout = 1; SELECT pg_sleep(60)`)
	expect(cancelled, "a statement took too long: canceling statement due to statement timeout")
	if err := db.Once(ctx, db.Pool().Ping); err != nil {
		t.Fatal(err)
	}
	expect(context.DeadlineExceeded, "a statement took too long")
	expect(io.ErrUnexpectedEOF, "cannot be reached")
}
