package pgdatabase

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/storage/schemaversion"
)

var errNewer = errors.New("a newer version of this program has changed its tables")

// errReadOnly indicates a standby, or that default_transaction_read_only is set.
var errReadOnly = errors.New("it is read-only for this user")

// migrate creates or upgrades the tables in one transaction. An advisory lock serializes processes.
func (d *Database) migrate(ctx context.Context, connection *pgx.Conn) error {
	wait := &schemaversion.Wait{Store: d.options.What}
	for began := time.Now(); ; {
		err := d.migrateOnce(ctx, connection, wait)
		if state := sqlState(err); (state != "55P03" && state != "40P01") || time.Since(began) > retryTimeout {
			return err // anything but a lock timeout or a deadlock
		}
		if err := backoff.Sleep(ctx, maxRetryDelay); err != nil {
			return err
		}
	}
}

// lockSchema takes the advisory lock for migrations. It polls until wait has reported the delay, and then blocks.
func (d *Database) lockSchema(ctx context.Context, tx pgx.Tx, wait *schemaversion.Wait) error {
	for {
		var locked bool
		err := tx.QueryRow(ctx, `SELECT pg_try_advisory_xact_lock(hashtextextended($1, 0))`, d.options.Schema).Scan(&locked)
		if err != nil || locked {
			return err
		}
		if wait.Blocked(ctx) {
			_, err := tx.Exec(ctx, `SELECT pg_advisory_xact_lock(hashtextextended($1, 0))`, d.options.Schema)
			return err
		}
		if err := backoff.Sleep(ctx, minRetryDelay); err != nil {
			return err
		}
	}
}

func (d *Database) migrateOnce(ctx context.Context, connection *pgx.Conn, wait *schemaversion.Wait) error {
	return pgx.BeginTxFunc(ctx, connection, pgx.TxOptions{IsoLevel: pgx.ReadCommitted}, func(tx pgx.Tx) error {
		// Building indexes, or waiting for the process that does, can exceed the operator's timeouts.
		// Older servers have no transaction_timeout.
		if _, err := tx.Exec(ctx, `SELECT set_config(name, '0', true)
			FROM unnest(ARRAY['statement_timeout', 'lock_timeout', 'transaction_timeout']) AS name
			WHERE current_setting(name, true) <> '0'`); err != nil {
			return err
		}
		if err := d.lockSchema(ctx, tx, wait); err != nil {
			return err
		}
		var readOnly bool
		if err := tx.QueryRow(ctx, `SELECT current_setting('transaction_read_only')::bool`).Scan(&readOnly); err != nil {
			return err
		}
		if readOnly {
			return errReadOnly
		}
		stored, err := d.schemaVersion(ctx, tx)
		if err != nil {
			return err
		}
		version, mark := schemaversion.Split(stored)
		d.encrypted = mark != 0
		files, err := fs.Glob(d.options.Migrations, "migrations/*.sql")
		if err != nil {
			return err
		}
		d.version = version
		d.newest = len(files)
		switch {
		case version > len(files):
			return schemaversion.TooNew(errNewer, version, len(files))
		case version < d.options.Oldest:
			return &schemaversion.TooOld{Stored: version, Current: len(files)}
		case version == len(files), d.options.Oldest > 0:
			return nil
		}
		if version > 0 && d.options.BeforeUpgrade != nil {
			if err := d.options.BeforeUpgrade(ctx, tx); err != nil {
				return err
			}
		}
		// Use a short lock timeout, because while a migration waits for a lock, the statements of running
		// processes queue behind it.
		if _, err := tx.Exec(ctx, `SET LOCAL lock_timeout = '1s'`); err != nil {
			return err
		}
		var changes []string
		for _, file := range files[version:] {
			change, err := fs.ReadFile(d.options.Migrations, file)
			if err != nil {
				return err
			}
			changes = append(changes, string(change))
		}
		if err := d.lockTables(ctx, tx, strings.Join(changes, "\n")); err != nil {
			return err
		}
		for _, change := range changes {
			if _, err := tx.Exec(ctx, change); err != nil {
				return err
			}
		}
		d.version = len(files)
		_, err = tx.Exec(ctx, `UPDATE `+d.table()+` SET version = $1`, len(files)+mark)
		return err
	})
}

// SchemaVersion returns the number of migrations that had been applied when [Open] returned.
func (d *Database) SchemaVersion() int { return d.version }

// IsEncrypted reports whether the stored version had the mark [schemaversion.Encrypted] when [Open] returned.
func (d *Database) IsEncrypted() bool { return d.encrypted }

// schemaVersion reads the number of applied migrations. It creates the schema and the version table only if
// they are missing, so that an administrator can create them for a user who may not.
func (d *Database) schemaVersion(ctx context.Context, tx pgx.Tx) (version int, err error) {
	var schema, table bool
	err = tx.QueryRow(ctx, `SELECT to_regnamespace($1) IS NOT NULL, to_regclass($2) IS NOT NULL`, d.options.Schema, d.table()).Scan(&schema, &table)
	if err != nil || (!table && d.options.Oldest > 0) {
		return 0, err
	}
	if !schema {
		if _, err := tx.Exec(ctx, `CREATE SCHEMA `+d.options.Schema); err != nil {
			return 0, err
		}
	}
	if !table {
		_, err := tx.Exec(ctx, `CREATE TABLE `+d.table()+` (version INTEGER NOT NULL)`)
		if err != nil {
			return 0, err
		}
		_, err = tx.Exec(ctx, `INSERT INTO `+d.table()+` VALUES (0)`)
		return 0, err
	}
	return version, tx.QueryRow(ctx, `SELECT version FROM `+d.table()).Scan(&version)
}

// table returns the name of the table that holds the schema version.
func (d *Database) table() string { return d.options.Schema + ".layout" }

// lockTogether takes the locks of those of the (name, mode) pairs whose tables exist. It never waits for one lock while it
// holds another, because writers lock tables in any order, and that would be a deadlock. If a table is busy, it releases
// all locks and waits for that table first.
const lockTogether = `DO $$ DECLARE
	locks text[] := ARRAY(SELECT format('LOCK TABLE %%s IN %%s MODE', name, mode) FROM (VALUES %s) AS needed (name, mode)
		WHERE to_regclass(name) IS NOT NULL);
	first text := locks[1];
	next text;
BEGIN
	WHILE first IS NOT NULL LOOP
		next := NULL;
		BEGIN
			EXECUTE first;
			FOREACH next IN ARRAY locks LOOP
				EXECUTE next || ' NOWAIT';
			END LOOP;
			RETURN;
		EXCEPTION WHEN lock_not_available THEN
			IF next IS NULL OR clock_timestamp() > statement_timestamp() + interval '5 seconds' THEN
				RAISE;
			END IF;
			first := next;
		END;
	END LOOP;
END $$`

// lockTables locks the tables to which a migration adds an index, a trigger or a reference. A table that only gets a column
// is locked by that statement, so that it stays usable while the indexes are built.
func (d *Database) lockTables(ctx context.Context, tx pgx.Tx, script string) error {
	var needed []string
	for _, match := range regexp.MustCompile(`\b(?:ON|REFERENCES) (`+regexp.QuoteMeta(d.options.Schema)+`\.\w+)`).FindAllStringSubmatch(script, -1) {
		mode := "SHARE ROW EXCLUSIVE"
		if regexp.MustCompile(`ALTER TABLE ` + regexp.QuoteMeta(match[1]) + `\s+ADD COLUMN`).MatchString(script) {
			mode = "ACCESS EXCLUSIVE"
		}
		needed = append(needed, fmt.Sprintf(`('%s', '%s')`, match[1], mode))
	}
	if len(needed) == 0 {
		return nil
	}
	_, err := tx.Exec(ctx, fmt.Sprintf(lockTogether, strings.Join(needed, ", ")))
	return err
}
