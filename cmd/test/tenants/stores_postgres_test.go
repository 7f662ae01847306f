package tenants_test

import (
	"context"
	"errors"
	"flag"
	"io"
	"path"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/psych-systems/psych-go/cluster/membership"
	"github.com/psych-systems/psych-go/cluster/membership/membershiptest"
	memberpg "github.com/psych-systems/psych-go/cluster/membership/postgres"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/journal"
	journalpg "github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/journal/storetest"
	"github.com/psych-systems/psych-go/tokenstore"
	tokenpg "github.com/psych-systems/psych-go/tokenstore/postgres"
	tokentest "github.com/psych-systems/psych-go/tokenstore/storetest"
)

var lockTime = flag.Duration("lock", 0, "how much longer to hold the table lock, up to 50s")

var storeStarted = journal.RunStarted{Spec: "s", Version: "v", Owner: "p", Definition: []byte("{}")}

func open[S io.Closer](t *testing.T, connect func(context.Context, string) (S, error), url string) S {
	t.Helper()
	store, err := connect(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = store.Close() })
	return store
}

// writers opens the three stores and returns a function for each that makes one write.
func writers(t *testing.T, url string) map[string]func(context.Context) error {
	records, tokens, members := open(t, journalpg.Open, url), open(t, tokenpg.Open, url), open(t, memberpg.Open, url)
	if _, err := members.Join(t.Context(), membership.Member{ID: "a", Node: "a"}, time.Hour); err != nil {
		t.Fatal(err)
	}
	return map[string]func(context.Context) error{
		"append": func(ctx context.Context) error {
			id := time.Now().String()
			return records.Append(ctx, id, 0, storetest.Numbered(id, 0, storeStarted))
		},
		"lease": func(ctx context.Context) error {
			_, err := records.Renew(ctx, "p", time.Hour)
			return err
		},
		"token": func(ctx context.Context) error {
			owner := tokenstore.Owner{Tenant: "acme", Principal: "ann", URL: "https://mcp.example.com/"}
			_, err := tokens.Swap(ctx, tokenstore.Key{Owner: owner, Name: time.Now().String()}, 0, []byte("value"))
			return err
		},
		"membership": func(ctx context.Context) error {
			_, err := members.Renew(ctx, "a", time.Hour)
			return err
		},
	}
}

func TestPgBouncer_StoresKeepTheirContracts(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t)
	pooled := server.PgBouncer()
	t.Run("journal", func(t *testing.T) {
		empty := func(t *testing.T) journal.Store { return open(t, journalpg.Open, pooled(server.Database())) }
		storetest.Run(t, empty)
		storetest.RunExtended(t, empty)
	})
	t.Run("tokens", func(t *testing.T) {
		tokentest.Run(t, func(t *testing.T) tokenstore.Store { return open(t, tokenpg.Open, pooled(server.Database())) })
	})
	t.Run("membership", func(t *testing.T) {
		membershiptest.Run(t, func(t *testing.T) func() membership.Leases {
			url := pooled(server.Database())
			return func() membership.Leases { return open(t, memberpg.Open, url) }
		})
	})
}

func TestSessions_OverrideAsynchronousCommitAndRecoverFromReadOnly(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t)
	for name, url := range map[string]string{"direct": server.Database(), "pooled": server.PgBouncer()(server.Database())} {
		t.Run(name, func(t *testing.T) {
			database := path.Base(url)
			server.Do("postgres", "ALTER DATABASE "+database+" SET synchronous_commit = off")
			writes := writers(t, url)
			for _, table := range []string{"psych_journal.records", "psych_journal.owners", "psych_tokens.records", "psych_cluster.members"} {
				server.Do(database, "ALTER TABLE "+table+" ADD CHECK (current_setting('synchronous_commit') = 'on') NOT VALID")
			}
			if name == "direct" {
				server.Do(database, "ALTER TABLE psych_journal.records ADD CHECK (current_setting('jit') = 'off') NOT VALID")
			}
			for name, write := range writes {
				if err := write(t.Context()); err != nil {
					t.Fatalf("%s: %v", name, err)
				}
			}

			// A database session keeps the default setting that it started with, so terminate the existing
			// sessions.
			server.Do("postgres", "ALTER DATABASE "+database+" SET default_transaction_read_only = on")
			server.Do("postgres", "SELECT pg_terminate_backend(pid, 30000) FROM pg_stat_activity WHERE datname = '"+database+"'")
			for name, write := range writes {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				for range 3 {
					if write(ctx) == nil {
						t.Errorf("%s succeeded in a read-only database", name)
					}
				}
				cancel()
			}
			server.Do("postgres", "ALTER DATABASE "+database+" RESET default_transaction_read_only")
			start := time.Now()
			for name, write := range writes {
				harness.WaitUntil(t, name, func() bool { return write(t.Context()) == nil })
			}
			t.Logf("recovered in %s", time.Since(start))
		})
	}
}

func TestPgBouncer_DropsAReadOnlySessionAmongWritableOnes(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t)
	url := server.PgBouncer()(server.Database())
	store := open(t, journalpg.Open, url)
	var clients [2]*pgconn.PgConn
	exec := func(client *pgconn.PgConn, statement string) {
		if err := client.Exec(t.Context(), statement).Close(); err != nil {
			t.Fatal(err)
		}
	}
	for i := range clients {
		client, err := pgconn.Connect(t.Context(), url)
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close(t.Context())
		exec(client, "BEGIN") // occupies a session
		clients[i] = client
	}
	exec(clients[0], "SET default_transaction_read_only = on; COMMIT")
	exec(clients[1], "COMMIT")
	for range 6 {
		if _, err := store.Renew(t.Context(), "p", time.Hour); err != nil {
			t.Fatal(err)
		}
		exec(clients[0], "SELECT") // shifts the rotation
	}
}

func TestJournal_SurvivesTableLock(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t)
	for _, table := range []string{"records", "runs"} {
		t.Run(table, func(t *testing.T) {
			url := server.Database()
			database, store := path.Base(url), open(t, journalpg.Open, url+"?pool_max_conns=1")
			if err := store.Append(t.Context(), "run", 0, storetest.Numbered("run", 0, storeStarted)); err != nil {
				t.Fatal(err)
			}
			var background sync.WaitGroup
			defer background.Wait()
			held, release := make(chan struct{}), make(chan struct{})
			unlock := sync.OnceFunc(func() { close(release) })
			defer unlock()
			background.Go(func() { server.Hold(database, "LOCK psych_journal."+table, held, release) })
			<-held

			next := storetest.Numbered("run", 1, journal.RetryScheduled{Owner: "p"})
			ctx, abandon := context.WithCancel(t.Context())
			defer abandon()
			result := make(chan error, 1)
			background.Go(func() { result <- store.Append(ctx, "run", 1, next) })
			harness.WaitUntil(t, "the append to block", func() bool {
				return server.Count(database, "SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock'") > 0
			})
			abandon()
			if err := <-result; !errors.Is(err, context.Canceled) {
				t.Fatalf("abandoned Append = %v", err)
			}
			background.Go(func() { result <- store.Append(t.Context(), "run", 1, next) })

			// The blocked append occupies the only general-purpose connection. Lease renewal must still work.
			lease, cancel := context.WithTimeout(t.Context(), 9*time.Second)
			defer cancel()
			if _, err := store.Renew(lease, "p", time.Hour); err != nil {
				t.Errorf("Renew during the lock = %v", err)
			}
			time.Sleep(*lockTime)
			unlock()
			start := time.Now()
			var conflict *journal.Conflict
			if err := <-result; err != nil && (!errors.As(err, &conflict) || conflict.Actual != 2) {
				t.Errorf("repeated Append = %v", err)
			}
			if got, err := store.Read(t.Context(), "run", 0); err != nil || len(got) != 2 {
				t.Errorf("Read = %d records, %v; want 2", len(got), err)
			}
			t.Logf("recovered in %s", time.Since(start))
		})
	}
}
