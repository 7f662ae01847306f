package pgdatabase_test

import (
	"context"
	"net"
	"os"
	"slices"
	"testing"
	"testing/fstest"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/psych-systems/psych-go/internal/storage/connshare"
	"github.com/psych-systems/psych-go/internal/storage/pgdatabase"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
)

func TestDo_SurvivesStaleConnections(t *testing.T) {
	const connections = 16
	server := postgrestest.Start(t)
	database, err := pgdatabase.Open(t.Context(), server.Database()+"?pool_max_conns=16", pgdatabase.Options{
		What:       "the store",
		Schema:     "stale",
		Migrations: fstest.MapFS{"migrations/0001.sql": {Data: []byte(`SELECT 1`)}},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer database.Close()

	t.Run("closed by the server", func(t *testing.T) {
		var acquired []*pgxpool.Conn
		for range connections {
			connection, err := database.Pool().Acquire(t.Context())
			if err != nil {
				t.Error(err)
				break
			}
			acquired = append(acquired, connection)
		}
		server.Do("postgres", `SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'psych'`)
		for _, connection := range acquired {
			connection.Release()
		}
		attempts := 0
		err := database.Do(connshare.WithRequest(t.Context()), "read", func(ctx context.Context, pool *pgxpool.Pool) error {
			attempts++
			return pool.Ping(ctx)
		})
		if err != nil || attempts > 2 {
			t.Errorf("the request took %d attempts: %v", attempts, err)
		}
	})

	t.Run("silent for longer than a request retries", func(t *testing.T) {
		attempts := 0
		err := database.Do(connshare.WithRequest(t.Context()), "read", func(ctx context.Context, pool *pgxpool.Pool) error {
			attempts++
			if attempts > 1 {
				return pool.Ping(ctx)
			}
			for range 21 { // meanwhile, the server responds on other connections
				time.Sleep(100 * time.Millisecond)
				_ = database.Once(ctx, pool.Ping)
			}
			return &net.OpError{Op: "read", Err: os.ErrDeadlineExceeded}
		})
		if err != nil {
			t.Error(err)
		}
	})
}

// After a failover behind a pooler, the polls reconnect first. The idle connections of the other pools still lead to the
// old host, and without a ping each would hang for a whole attempt.
func TestDo_PingsConnectionThatWasIdleDuringAnOutage(t *testing.T) {
	relay := nettest.NewPostgresRelay(t, postgrestest.Start(t).Database())
	polling, err := pgdatabase.Open(t.Context(), relay.URL, pgdatabase.Options{What: "the store"})
	if err != nil {
		t.Fatal(err)
	}
	defer polling.Close()
	writing, err := polling.Reserve(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer writing.Close()
	use := func(database *pgdatabase.Database) {
		t.Helper()
		err := database.Do(t.Context(), "read", func(ctx context.Context, pool *pgxpool.Pool) error {
			_, err := pool.Exec(ctx, `SELECT 1`)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}

	use(writing)
	time.Sleep(1100 * time.Millisecond) // the server does not respond on any connection
	use(polling)
	resumed := time.Now()
	use(writing)
	trips := relay.Trips(resumed, time.Now())
	if len(trips) == 0 || !slices.Equal(trips[0].Statements, []string{"-- ping"}) {
		t.Errorf("the idle connection was used without a ping: %v", trips)
	}
}
