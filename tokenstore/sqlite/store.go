package sqlite

import (
	"context"
	"database/sql"
	"errors"

	"github.com/psych-systems/psych-go/internal/core/plaintokens"
	"github.com/psych-systems/psych-go/internal/storage/connshare"
	"github.com/psych-systems/psych-go/internal/storage/schemaversion"
	"github.com/psych-systems/psych-go/internal/storage/sqlitefile"
	"github.com/psych-systems/psych-go/internal/storage/sqltokens"
	"github.com/psych-systems/psych-go/tokenstore"
)

// Store is a [tokenstore.Store], [tokenstore.Scanner] and [tokenstore.TenantLister] in a file.
//
// A deletion also removes the value from the write-ahead log, as soon as no reader is using the log. A database of up to
// 32 MiB is then rebuilt in the background, because its pages may hold stale copies.
type Store struct {
	records

	file          *sqlitefile.File
	scrubber      *scrubber
	reads, writes *connshare.Share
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

// Open opens or creates the store in an existing directory. The file and its -wal and -shm
// files are readable only by the process's user. Open returns failure.SpecInvalid for a
// directory, a symbolic link or an unknown file format.
func Open(ctx context.Context, path string) (*Store, error) {
	file, err := sqlitefile.Open(ctx, path, sqlitefile.Options{
		What:    "the token store",
		Forget:  true,
		Migrate: migrate,
		Known:   sqltokens.IsConflict,
	})
	if err != nil {
		return nil, err
	}
	s := &Store{
		file:     file,
		scrubber: startScrubber(ctx, file),
		reads:    connshare.New(file.Readers()),
		writes:   connshare.New(queuedWrites),
	}
	shared := sqltokens.New(sqltokens.Dialect{
		Table:       "token_record",
		NextVersion: `UPDATE token_sequence SET last = last + 1 RETURNING last`,
		Read:        s.read,
		Write:       s.write,
		Close:       s.close,
		Deleted:     s.scrubber.deleted,
	})
	s.records = shared
	plaintokens.Register(s, shared.SealRows)
	return s, nil
}

// queuedWrites limits the writes that queue for the only writing connection. The others wait for their tenant's turn.
const queuedWrites = 2

func (s *Store) read(ctx context.Context, tenant string, read func(context.Context, sqltokens.Query) error) error {
	return translate(s.reads.Do(ctx, tenant, func() error {
		return s.file.Read(ctx, func(ctx context.Context, db *sql.DB) error { return read(ctx, adapt(db.QueryContext)) })
	}))
}

// write needs no locks on records, because a transaction locks the whole file.
func (s *Store) write(ctx context.Context, key tokenstore.Key, _ []tokenstore.Guard, write func(context.Context, sqltokens.Query) error) error {
	return translate(s.writes.Do(ctx, key.Tenant, func() error {
		return s.file.Write(ctx, func(ctx context.Context, tx *sql.Tx) error { return write(ctx, adapt(tx.QueryContext)) })
	}))
}

func adapt(query func(context.Context, string, ...any) (*sql.Rows, error)) sqltokens.Query {
	return func(ctx context.Context, each func(sqltokens.Row) error, statement string, args ...any) error {
		rows, err := query(ctx, statement, args...)
		if err != nil {
			return err
		}
		defer func() { _ = rows.Close() }()
		for rows.Next() {
			if err := each(rows); err != nil {
				return err
			}
		}
		return rows.Err()
	}
}

// translate maps file errors to those of package tokenstore.
func translate(err error) error {
	switch {
	case err == nil, sqltokens.IsConflict(err), errors.Is(err, context.Canceled):
		return err
	case errors.Is(err, sqlitefile.ErrClosed):
		return tokenstore.ErrClosed
	default: // a lock, a timeout, a full disk or an I/O error
		return sqltokens.Unavailable(err)
	}
}

func (s *Store) close() error {
	plaintokens.Unregister(s)
	s.scrubber.close()
	return s.file.Close()
}

// schemaVersion is the version that this package reads and writes. Newer files are rejected.
const schemaVersion = 1

// schema creates version 1. Key parts are blobs, so that any bytes compare exactly. The single row of
// token_sequence holds the last assigned record version, which outlives deleted records.
const schema = `
CREATE TABLE token_schema (version INTEGER NOT NULL) STRICT;
CREATE TABLE token_sequence (last INTEGER NOT NULL) STRICT;
CREATE TABLE token_record (
	tenant BLOB NOT NULL,
	principal BLOB NOT NULL,
	url BLOB NOT NULL,
	name BLOB NOT NULL,
	version INTEGER NOT NULL,
	value BLOB NOT NULL,
	PRIMARY KEY (tenant, principal, url, name)
) STRICT, WITHOUT ROWID;
INSERT INTO token_schema VALUES (1);
INSERT INTO token_sequence VALUES (0);
`

// migrate creates the tables in a new file, or checks the version of an existing one.
func migrate(ctx context.Context, tx *sql.Tx) error {
	var tables int
	if err := tx.QueryRowContext(ctx, `SELECT count(*) FROM sqlite_schema WHERE type = 'table' AND name = 'token_schema'`).Scan(&tables); err != nil {
		return err
	}
	if tables == 0 {
		_, err := tx.ExecContext(ctx, schema)
		return err
	}
	var version int
	if err := tx.QueryRowContext(ctx, `SELECT version FROM token_schema`).Scan(&version); err != nil {
		return err
	}
	if version > schemaVersion {
		return schemaversion.TooNew(sqlitefile.ErrNewer, version, schemaVersion)
	}
	return nil
}
