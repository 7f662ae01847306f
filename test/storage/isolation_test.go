package storage_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/psych-systems/psych-go/internal/storage/pgdatabase"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/model"
)

func TestPostgres_IgnoresTheDefaultIsolationLevel(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t)
	server.Do("postgres", `ALTER ROLE ALL SET default_transaction_isolation = 'repeatable read'`)
	for name, url := range map[string]string{"direct": server.Database(), "pooled": server.PgBouncer()(server.Database())} {
		t.Run(name+"/levels", func(t *testing.T) { checkLevels(t, url) })
		t.Run(name+"/budget", func(t *testing.T) { checkLastReservation(t, url) })
	}
}

func checkLevels(t *testing.T, url string) {
	ctx := t.Context()
	const show = `SELECT current_setting('transaction_isolation')`
	database := must(pgdatabase.Open(ctx, url, pgdatabase.Options{
		Schema:     "levels",
		Migrations: fstest.MapFS{"migrations/1.sql": {Data: []byte(`CREATE TABLE levels.migration AS ` + show)}},
	}))
	defer database.Close()
	var level string
	check(database.Pool().QueryRow(ctx, `TABLE levels.migration`).Scan(&level))
	expect(t, "a migration", level, "read committed")

	check(database.Write(ctx, func(ctx context.Context, tx pgx.Tx) error { return tx.QueryRow(ctx, show).Scan(&level) }))
	expect(t, "a transaction", level, "read committed")

	for range 4 { // the first batch prepares its statements, and the others reach each of the pooler's sessions
		batch := database.Batch()
		batch.Queue(show).QueryRow(func(row pgx.Row) error { return row.Scan(&level) })
		check(database.Pool().SendBatch(ctx, batch).Close())
		expect(t, "a batch", level, "read committed")
	}

	other := must(pgx.Connect(ctx, url))
	defer other.Close(ctx)
	check(other.QueryRow(ctx, show, pgx.QueryExecModeExec).Scan(&level))
	expect(t, "another program's session", level, "repeatable read")
}

// checkLastReservation lets three processes compete for a budget that has room for one request.
func checkLastReservation(t *testing.T, url string) {
	ctx := t.Context()
	var stores []*postgres.Store
	for range 3 {
		store := must(postgres.Open(ctx, url))
		defer store.Close()
		stores = append(stores, store)
	}
	must(stores[0].Renew(ctx, "owner", time.Hour))
	for i := range stores {
		check(write(t, stores[0], fmt.Sprint("run", i), 0, epoch, followUp(1)))
	}
	budget := model.Budget{Daily: model.Allowance{MaxTokens: new(int64(100))}}
	for trial := range 20 {
		var admitted atomic.Int64
		var competing sync.WaitGroup
		for i, store := range stores {
			competing.Go(func() {
				wanted := journal.Reservation{Tenant: fmt.Sprint("tenant", trial), RunID: fmt.Sprint("run", i), Seq: 1, Owner: "owner", At: epoch}
				wanted.Tokens = 100
				if must(store.ReserveWithin(ctx, budget, []journal.Reservation{wanted}))[0] {
					admitted.Add(1)
				}
			})
		}
		competing.Wait()
		expect(t, "admitted requests", admitted.Load(), int64(1))
	}
}
