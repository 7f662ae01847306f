package storecopy

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/storage/sqliteconn"
	"github.com/psych-systems/psych-go/internal/storage/sqljournal"
	journalsqlite "github.com/psych-systems/psych-go/journal/sqlite"
	tokensqlite "github.com/psych-systems/psych-go/tokenstore/sqlite"
)

// partialInfix follows the target's name in the names of its unfinished files.
const partialInfix = ".partial-"

// fileDestination is a new SQLite file, which gets its name when it is published.
type fileDestination struct {
	path string
	// partial differs between attempts, so that none can publish the file of another.
	partial string
}

func newFileDestination(path string) (destination, error) {
	d := &fileDestination{path: path, partial: path + partialInfix + strings.ToLower(rand.Text())}
	if err := d.checkUnused(); err != nil {
		return nil, err
	}
	if err := removeWithPrefix(path + partialInfix); err != nil {
		return nil, rejection("cannot write %s: %v", path, err)
	}
	return d, nil
}

// checkUnused also rejects the write-ahead log of an earlier database with the same name, which would corrupt the new one.
func (d *fileDestination) checkUnused() error {
	for _, path := range []string{d.path, d.path + "-wal", d.path + "-journal"} {
		if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
			return rejection("%s exists, so name a new file. The result of an earlier rewrite lacks whatever the old store has received since", path)
		}
	}
	return nil
}

func removeWithPrefix(prefix string) error {
	dir, start := filepath.Dir(prefix), filepath.Base(prefix)
	entries, err := os.ReadDir(dir)
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), start) {
			err = errors.Join(err, os.Remove(filepath.Join(dir, entry.Name())))
		}
	}
	return err
}

func (d *fileDestination) close() {
	_ = removeWithPrefix(d.partial) // the next attempt tries again
}

func (d *fileDestination) fill(ctx context.Context, c *copier, statements []sqljournal.Statement) error {
	if err := d.createTables(ctx, c.from.tokens != nil); err != nil {
		return err
	}
	c.startPhase("copying", 0)
	return d.write(ctx, func(tx *sql.Tx) error {
		for _, t := range c.from.tables {
			if err := insertIntoFile(ctx, tx, c, t); err != nil {
				return err
			}
		}
		counters, err := c.from.counterStatements(ctx)
		if err != nil {
			return err
		}
		return execAll(ctx, tx, counters, statements)
	})
}

func (d *fileDestination) createTables(ctx context.Context, hasTokens bool) error {
	journal, err := journalsqlite.Open(ctx, d.partial)
	if err != nil {
		return err
	}
	if err := journal.Close(); err != nil || !hasTokens {
		return err
	}
	tokens, err := tokensqlite.Open(ctx, d.partial)
	if err != nil {
		return err
	}
	return tokens.Close()
}

// write runs one durable transaction. It uses no write-ahead log, which would hold a second copy of all rows.
func (d *fileDestination) write(ctx context.Context, change func(*sql.Tx) error) (err error) {
	defer func() {
		if _, isDescribed := errors.AsType[failure.Failure](err); err != nil && !isDescribed && ctx.Err() == nil {
			err = failure.New(failure.KindInternal, fmt.Sprintf("cannot write %s: %v", d.path, err), err)
		}
	}()
	db, err := sqliteconn.OpenReadWrite(d.partial)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	db.SetMaxOpenConns(1)
	if _, err := db.ExecContext(ctx, `PRAGMA journal_mode = DELETE; PRAGMA synchronous = FULL; PRAGMA fullfsync = 1`); err != nil {
		return err
	}
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	if err := change(tx); err != nil {
		return err
	}
	return tx.Commit()
}

func insertIntoFile(ctx context.Context, tx *sql.Tx, c *copier, t *table) error {
	if err := execAll(ctx, tx, []sqljournal.Statement{{SQL: `DELETE FROM ` + t.name}}); err != nil { // a migration may insert a row
		return err
	}
	//nolint:gosec // the names come from the inventory and the schema
	insert, err := tx.PrepareContext(ctx, `INSERT INTO `+t.name+` (`+t.columnList()+`) VALUES (?`+strings.Repeat(", ?", len(t.columns)-1)+`)`)
	if err != nil {
		return err
	}
	defer func() { _ = insert.Close() }()
	rows, err := t.read(ctx, 0)
	if err != nil {
		return err
	}
	// The driver would start a goroutine for each row to watch the context. Reading stops when that is done.
	uncancelled := context.WithoutCancel(ctx)
	for err == nil && rows.Next() {
		_, err = insert.ExecContext(uncancelled, rows.values...)
		c.advance()
	}
	if readErr := rows.close(); readErr != nil {
		return readErr
	}
	return err
}

// counterStatements returns the statements that give another SQLite file the counters of this source.
func (s *source) counterStatements(ctx context.Context) ([]sqljournal.Statement, error) {
	statements := []sqljournal.Statement{{SQL: `DELETE FROM sqlite_sequence`}}
	for _, t := range s.tables {
		last, err := s.lastID(ctx, t.name)
		if err != nil {
			return nil, err
		}
		if last > 0 {
			statements = append(statements, sqljournal.Statement{SQL: `INSERT INTO sqlite_sequence VALUES (?, ?)`, Args: []any{t.name, last}})
		}
	}
	if s.tokens == nil {
		return statements, nil
	}
	last, err := s.lastTokenVersion(ctx)
	return append(statements, sqljournal.Statement{SQL: `UPDATE ` + sqliteTokenCounter + ` SET last = ?`, Args: []any{last}}), err
}

func execAll(ctx context.Context, tx *sql.Tx, lists ...[]sqljournal.Statement) error {
	for _, statements := range lists {
		for _, statement := range statements {
			if _, err := tx.ExecContext(ctx, withoutSchema(statement.SQL), statement.Args...); err != nil {
				return err
			}
		}
	}
	return nil
}

func (d *fileDestination) read(ctx context.Context, options Options) (*source, error) {
	options.Journal = d.partial
	options.Tokens = d.partial
	return openSource(ctx, options)
}

func (d *fileDestination) publish(ctx context.Context, _ *copier, isEncrypted bool, beforeCommit func() error) error {
	if isEncrypted {
		if err := d.write(ctx, func(tx *sql.Tx) error { return execAll(ctx, tx, sqljournal.Fence(sqljournal.SQLite)) }); err != nil {
			return err
		}
	}
	if err := d.checkUnused(); err != nil {
		return err
	}
	if err := beforeCommit(); err != nil {
		return err
	}
	if err := os.Rename(d.partial, d.path); err != nil {
		return interruption("cannot finish %s: %v; run the command again", d.path, err)
	}
	return sqliteconn.SyncDirectory(filepath.Dir(d.path))
}
