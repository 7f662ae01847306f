package postgres

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"hash/fnv"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/psych-systems/psych-go/internal/core/plaintokens"
	"github.com/psych-systems/psych-go/internal/storage/connshare"
	"github.com/psych-systems/psych-go/internal/storage/pgdatabase"
	"github.com/psych-systems/psych-go/internal/storage/sqltokens"
	"github.com/psych-systems/psych-go/tokenstore"
)

// migrations holds the schema changes, in name order.
//
//go:embed migrations/*.sql
var migrations embed.FS

// Store is a [tokenstore.Store], [tokenstore.Scanner] and [tokenstore.TenantLister] in a database.
type Store struct {
	records

	database *pgdatabase.Database
}

// records holds the methods that both SQL stores share.
type records interface {
	tokenstore.Store
	tokenstore.Scanner
	tokenstore.TenantLister
	tokenstore.OwnLister
	// Rewrite replaces the value of the given version of a record, and keeps that version. It is for re-encryption.
	Rewrite(ctx context.Context, key tokenstore.Key, record tokenstore.Record) error
}

// Open connects to a database, and creates or migrates the store's tables. The database user must be able to create
// the schema psych_tokens, or tables in it if it exists.
//
// The URL has the form postgres://USER:PASSWORD@HOST:PORT/DATABASE, with pgx's parameters, such as sslmode and
// pool_max_conns. Missing values come from the environment, as in libpq (PGPASSWORD, PGPASSFILE). The password file and the
// certificates are read again for each new connection.
//
// Open fails with failure.SpecInvalid for an invalid URL, rejected credentials or a newer schema. If the server is
// unreachable, it fails with failure.Internal without retrying. Errors never contain the URL or a password.
func Open(ctx context.Context, url string) (*Store, error) {
	database, err := pgdatabase.Open(ctx, url, pgdatabase.Options{
		What:       "the token store",
		Schema:     "psych_tokens",
		Migrations: migrations,
		Known:      isKnown,
	})
	if err != nil {
		return nil, err
	}
	s := &Store{database: database}
	shared := sqltokens.New(sqltokens.Dialect{
		Table:          "psych_tokens.records",
		NextVersion:    `SELECT nextval('psych_tokens.versions')`,
		Read:           s.read,
		Write:          s.write,
		Close:          s.close,
		RepeatsCommits: true,
	})
	s.records = shared
	plaintokens.Register(s, shared.SealRows)
	return s, nil
}

func (s *Store) read(ctx context.Context, tenant string, read func(context.Context, sqltokens.Query) error) error {
	return translate(s.database.InTurn(ctx, tenant, func() error {
		return s.database.Do(ctx, "read", func(ctx context.Context, pool *pgxpool.Pool) error { return read(ctx, adapt(pool.Query)) })
	}))
}

// write runs a transaction. While another one has locked its records, it waits without a connection.
func (s *Store) write(ctx context.Context, key tokenstore.Key, guards []tokenstore.Guard, write func(context.Context, sqltokens.Query) error) error {
	attempt := func(ctx context.Context, tx pgx.Tx) error {
		err := lock(ctx, tx, key, guards)
		if err == nil {
			err = write(ctx, adapt(tx.Query))
		}
		return connshare.Locked(err)
	}
	return translate(connshare.RetryLocked(ctx, func() error {
		return s.database.InTurn(ctx, key.Tenant, func() error { return s.database.Write(ctx, attempt) })
	}))
}

func adapt(query func(context.Context, string, ...any) (pgx.Rows, error)) sqltokens.Query {
	return func(ctx context.Context, each func(sqltokens.Row) error, statement string, args ...any) error {
		rows, err := query(ctx, statement, args...)
		if err != nil {
			return err
		}
		defer rows.Close()
		for rows.Next() {
			if err := each(rows); err != nil {
				return err
			}
		}
		return rows.Err()
	}
}

func isKnown(err error) bool { return sqltokens.IsConflict(err) || errors.Is(err, connshare.ErrLocked) }

// translate maps database errors to those of package tokenstore.
func translate(err error) error {
	switch {
	case errors.Is(err, pgdatabase.ErrClosed):
		return tokenstore.ErrClosed
	case errors.Is(err, pgdatabase.ErrAway), errors.Is(err, connshare.ErrLocked), errors.Is(err, context.DeadlineExceeded):
		return sqltokens.Unavailable(err)
	default:
		return err
	}
}

// lock takes transaction-scoped locks on a record and its guards. Locks are per record,
// because a global lock would be the bottleneck at thousands of refreshes per second. They are taken in sorted
// order to prevent deadlocks.
func lock(ctx context.Context, tx pgx.Tx, key tokenstore.Key, guards []tokenstore.Guard) error {
	ids := []int64{lockID(key)}
	for _, guard := range guards {
		ids = append(ids, lockID(guard.Key))
	}
	slices.Sort(ids)
	locks := &pgx.Batch{}
	locks.Queue(`SELECT set_config('lock_timeout', '` + connshare.LockTimeout + `', true)`)
	for _, id := range slices.Compact(ids) {
		locks.Queue(`SELECT pg_advisory_xact_lock($1)`, id)
	}
	return tx.SendBatch(ctx, locks).Close()
}

// lockID returns a record's advisory lock ID. A collision only causes occasional waiting.
func lockID(key tokenstore.Key) int64 {
	hash := fnv.New64a()
	for _, part := range []string{key.Tenant, key.Principal, key.URL, key.Name} {
		fmt.Fprintf(hash, "%d:%s", len(part), part)
	}
	return int64(hash.Sum64()) //nolint:gosec // overflow is harmless in a hash
}

func (s *Store) close() error {
	plaintokens.Unregister(s)
	s.database.Close()
	return nil
}
