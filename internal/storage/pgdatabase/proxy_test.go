package pgdatabase_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/storage/connshare"
	"github.com/psych-systems/psych-go/internal/storage/pgdatabase"
	"github.com/psych-systems/psych-go/internal/testutil/hostedproxy"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

func selectOne(ctx context.Context, pool *pgxpool.Pool) error {
	_, err := pool.Exec(ctx, "SELECT 1")
	return err
}

func TestProxy_InternalErrorIsAnOutage(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t)
	for name, test := range map[string]struct{ severity, message string }{
		"Neon is down":     {"ERROR", "Control plane request failed"},
		"Supabase is full": {"FATAL", "(EMAXCONN) max client connections reached, limit: 200"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			proxy := hostedproxy.Start(t, server.Database())
			db, err := pgdatabase.Open(t.Context(), proxy.URL, pgdatabase.Options{What: "the store"})
			testfail.On(t, err)
			defer db.Close()
			proxy.Fail(test.severity, test.message)

			err = db.Do(connshare.WithRequest(t.Context()), "read", selectOne)
			if failure.KindOf(err) != failure.KindBusy || !errors.Is(err, pgdatabase.ErrAway) {
				t.Errorf("a new request got %v, want a busy error", err)
			}

			// A Run's statement is retried, and the proxy recovers after it has rejected three attempts.
			attempts := 0
			err = db.Do(t.Context(), "read", func(ctx context.Context, pool *pgxpool.Pool) error {
				attempts++
				if attempts > 3 {
					proxy.Recover()
				}
				return selectOne(ctx, pool)
			})
			if err != nil || attempts <= 3 {
				t.Errorf("a Run got %v after %d attempts", err, attempts)
			}
		})
	}
}

// If Supabase's proxy loses its server during a commit, the commit may have succeeded.
func TestProxy_EndedSessionIsNoRefusal(t *testing.T) {
	t.Parallel()
	proxy := hostedproxy.Start(t, postgrestest.Start(t).Database())
	connection, err := pgx.Connect(t.Context(), proxy.URL)
	testfail.On(t, err)
	defer connection.Close(t.Context())
	proxy.Fail("FATAL", "(EDBHANDLEREXITED) DbHandler exited")
	_, err = connection.Exec(t.Context(), "COMMIT")
	if err == nil || !strings.Contains(err.Error(), "XX000") || pgdatabase.IsRefusal(err) || !pgdatabase.IsAway(err) {
		t.Errorf("%v is not an outage", err)
	}
}

// The command exits with status 2 for this kind of error.
func TestProxy_WrongProjectIsAConfigurationError(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t)
	for severity, message := range map[string]string{
		"ERROR": "Control plane request failed: endpoint cannot be found",
		"FATAL": "(ENOTFOUND) tenant/user postgres.typo not found",
	} {
		proxy := hostedproxy.Start(t, server.Database())
		proxy.Fail(severity, message)
		_, err := pgdatabase.Open(t.Context(), proxy.URL, pgdatabase.Options{What: "the store"})
		if failure.KindOf(err) != failure.KindSpecInvalid || !strings.HasSuffix(err.Error(), message) {
			t.Errorf("got %v (%s), want a configuration error that ends with %q", err, failure.KindOf(err), message)
		}
	}
}

func TestWrite_StatementsInternalErrorIsNotRetried(t *testing.T) {
	t.Parallel()
	db, err := pgdatabase.Open(t.Context(), postgrestest.Start(t).Database(), pgdatabase.Options{What: "the store"})
	testfail.On(t, err)
	defer db.Close()
	attempts := 0
	err = db.Write(t.Context(), func(ctx context.Context, tx pgx.Tx) error {
		attempts++
		_, err := tx.Exec(ctx, `DO $$ BEGIN RAISE internal_error; END $$`)
		return err
	})
	if !pgdatabase.IsRefusal(err) || errors.Is(err, pgdatabase.ErrAway) || attempts != 1 {
		t.Errorf("after %d attempts: %v", attempts, err)
	}
}
