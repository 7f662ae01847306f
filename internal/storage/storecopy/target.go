package storecopy

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/storage/pgdatabase"
	"github.com/psych-systems/psych-go/internal/storage/pgurl"
	"github.com/psych-systems/psych-go/internal/storage/sqljournal"
	journalpostgres "github.com/psych-systems/psych-go/journal/postgres"
	tokenpostgres "github.com/psych-systems/psych-go/tokenstore/postgres"
)

// applicationName marks the only connections that may open a blocked store.
const applicationName = "psych-copy"

// stateTable exists only while a copy is unfinished, and has one row.
const (
	stateTable  = journalSchema + ".unfinished_copy"
	createState = `CREATE TABLE ` + stateTable + ` (
		source TEXT NOT NULL, -- the path of the journal, or its URL without a password
		fingerprint TEXT NOT NULL, -- of the source's content
		attempt TEXT NOT NULL, -- the only attempt that may write
		copied BIGINT NOT NULL -- the number of inserted rows, over all tables
	)`
)

// Every release reads the table layout when it opens a store, and prints the server's error if that fails. blockSchema
// replaces the table with a view that raises an error, so it also stops the releases that know nothing of copies.
// Migrations still work for this command, because a simple view can be updated.
const (
	blockSchema = `CREATE TABLE IF NOT EXISTS SCHEMA_NAME.layout (version INTEGER NOT NULL);
		INSERT INTO SCHEMA_NAME.layout SELECT 0 WHERE NOT EXISTS (SELECT FROM SCHEMA_NAME.layout);
		ALTER TABLE SCHEMA_NAME.layout RENAME TO blocked_layout;
		CREATE FUNCTION SCHEMA_NAME.require_copy() RETURNS boolean LANGUAGE plpgsql AS $$ BEGIN
			IF current_setting('application_name') <> '` + applicationName + `' THEN
				RAISE 'it holds an unfinished copy of a store; to finish it, repeat the command runtime copy or runtime rewrite';
			END IF;
			RETURN true;
		END $$;
		CREATE VIEW SCHEMA_NAME.layout AS SELECT version FROM SCHEMA_NAME.blocked_layout WHERE SCHEMA_NAME.require_copy()`
	unblockSchema = `DROP VIEW SCHEMA_NAME.layout;
		DROP FUNCTION SCHEMA_NAME.require_copy;
		ALTER TABLE SCHEMA_NAME.blocked_layout RENAME TO layout`
)

// If the target already had its tables, a process may have opened it just before it was blocked. blockLeases stops that
// process, which does nothing without a lease.
const (
	blockLeases   = `ALTER TABLE IF EXISTS psych_journal.owners ADD CONSTRAINT unfinished_copy CHECK (owner = 'newer-version') NOT VALID`
	unblockLeases = `ALTER TABLE psych_journal.owners DROP CONSTRAINT IF EXISTS unfinished_copy`
)

// beginWrite starts a durable transaction that is exempt from the operator's timeouts, because verifying a large table
// takes long. Older servers have no transaction_timeout.
const beginWrite = `BEGIN ISOLATION LEVEL READ COMMITTED;
	SELECT set_config(name, '0', true) FROM unnest(ARRAY['statement_timeout', 'lock_timeout', 'transaction_timeout']) AS name
		WHERE current_setting(name, true) <> '0';
	SELECT set_config('synchronous_commit', 'on', true) WHERE current_setting('synchronous_commit') = 'off'`

var schemas = []string{journalSchema, tokenSchema}

// target is the PostgreSQL database.
type target struct {
	database *pgdatabase.Database
	// url has the applicationName.
	url     string
	attempt string
}

func connect(ctx context.Context, url string) (*target, error) {
	database, err := pgdatabase.Open(ctx, url, pgdatabase.Options{
		What: "the copy",
		Known: func(err error) bool {
			_, described := errors.AsType[failure.Failure](err)
			return described
		},
	})
	if err != nil {
		return nil, err
	}
	return &target{database: database, url: pgurl.WithParameter(url, "application_name", applicationName), attempt: rand.Text()}, nil
}

// transact runs one transaction, without retries.
func (t *target) transact(ctx context.Context, change func(pgx.Tx) error) error {
	return t.database.Told(ctx, "written", pgx.BeginTxFunc(ctx, t.database.Pool(), pgx.TxOptions{BeginQuery: beginWrite}, change))
}

// write is like transact, but fails if a later attempt has claimed the target.
func (t *target) write(ctx context.Context, change func(pgx.Tx) error) error {
	return t.transact(ctx, func(tx pgx.Tx) error {
		if err := lock(ctx, tx, stateTable); err != nil {
			return err
		}
		claimed, err := exists(ctx, tx, stateTable)
		if err == nil && claimed {
			err = tx.QueryRow(ctx, `SELECT attempt = $1 FROM `+stateTable, t.attempt).Scan(&claimed)
		}
		if err != nil {
			return err
		}
		if !claimed {
			return interruption("another runtime copy has taken over this copy")
		}
		return change(tx)
	})
}

// lock takes advisory locks until the transaction ends. The name of the stateTable serializes the transactions of all
// attempts. The name of a schema is the lock that a process holds while it opens or migrates that store.
func lock(ctx context.Context, tx pgx.Tx, names ...string) error {
	for _, name := range names {
		if _, err := tx.Exec(ctx, `SELECT pg_advisory_xact_lock(hashtextextended($1, 0))`, name); err != nil {
			return err
		}
	}
	return nil
}

func exists(ctx context.Context, tx pgx.Tx, table string) (found bool, err error) {
	err = tx.QueryRow(ctx, `SELECT to_regclass($1) IS NOT NULL`, table).Scan(&found)
	return found, err
}

// claim blocks an empty target, or takes over an unfinished copy. It returns how many rows need not be inserted again.
func (c *copier) claim(ctx context.Context) (copied int64, err error) {
	err = c.to.transact(ctx, func(tx pgx.Tx) error {
		if err := lock(ctx, tx, stateTable); err != nil {
			return err
		}
		unfinished, err := exists(ctx, tx, stateTable)
		if err != nil {
			return err
		}
		if unfinished {
			copied, err = c.takeOver(ctx, tx)
		} else {
			err = block(ctx, tx)
		}
		if err != nil {
			return err
		}
		_, err = tx.Exec(ctx, `INSERT INTO `+stateTable+` VALUES ($1, $2, $3, $4)`, c.from.journal.path, c.fingerprint(), c.to.attempt, copied)
		return err
	})
	return copied, err
}

// fingerprint is equal for two attempts that write the same rows. Each attempt of a rewrite has its own data key.
func (c *copier) fingerprint() string {
	if c.isRewrite {
		return c.to.attempt
	}
	return c.from.fingerprint()
}

// takeOver removes the state of an earlier attempt, and returns how many of its rows are still valid. A SQLite store has
// no ID, so it counts as the same source if it has either the same content or the same path.
func (c *copier) takeOver(ctx context.Context, tx pgx.Tx) (copied int64, err error) {
	var path, fingerprint string
	err = tx.QueryRow(ctx, `DELETE FROM `+stateTable+` RETURNING source, fingerprint, copied`).Scan(&path, &fingerprint, &copied)
	switch {
	case err != nil:
		return 0, err
	case fingerprint == c.fingerprint():
		return copied, nil
	case path == c.from.journal.path && c.isRewrite:
		return 0, nil
	case path == c.from.journal.path:
		c.Note("the source has changed since the unfinished copy, so the copy starts again")
		return 0, nil
	default:
		return 0, rejection("the target holds an unfinished copy of another store, %s; finish that copy, or use an empty database", path)
	}
}

// block keeps all other processes from opening the target. It fails unless the target is empty.
func block(ctx context.Context, tx pgx.Tx) error {
	if err := lock(ctx, tx, schemas...); err != nil {
		return err
	}
	if _, err := tx.Exec(ctx, blockLeases); err != nil {
		return err
	}
	if err := checkUnused(ctx, tx); err != nil {
		return err
	}
	for _, schema := range schemas {
		// A role that owns the schemas may lack the privilege that CREATE SCHEMA IF NOT EXISTS checks.
		var missing bool
		if err := tx.QueryRow(ctx, `SELECT to_regnamespace($1) IS NULL`, schema).Scan(&missing); err != nil {
			return err
		}
		script := blockSchema
		if missing {
			script = `CREATE SCHEMA SCHEMA_NAME; ` + script
		}
		if _, err := tx.Exec(ctx, strings.ReplaceAll(script, "SCHEMA_NAME", schema)); err != nil {
			return err
		}
	}
	_, err := tx.Exec(ctx, createState)
	return err
}

// checkUnused fails if the target has anything that a migration alone does not create.
func checkUnused(ctx context.Context, tx pgx.Tx) error {
	const owners = journalSchema + ".owners"
	used := map[string]string{
		journalSchema + ".admin_head": ` WHERE revision > 0`,
		owners:                        ` WHERE owner <> 'newer-version' AND until > clock_timestamp()`,
	}
	for _, table := range append(targetTables(), owners) {
		found, err := exists(ctx, tx, table)
		if err == nil && found {
			err = tx.QueryRow(ctx, `SELECT EXISTS (SELECT FROM `+table+used[table]+`)`).Scan(&found)
		}
		switch {
		case err != nil:
			return err
		case found && table == owners:
			return rejection("the target is being served; stop that process, and use an empty database")
		case found:
			return rejection("the target is not empty: %s has rows. If an earlier copy finished, the target is ready to use; otherwise use an empty database", table)
		}
	}
	for schema, newest := range map[string]int{journalSchema: sqljournal.NewestSchema(), tokenSchema: tokenSchemaVersion} {
		newer, err := exists(ctx, tx, schema+".layout")
		if err == nil && newer {
			err = tx.QueryRow(ctx, `SELECT version > $1 FROM `+schema+`.layout`, newest).Scan(&newer)
		}
		if err != nil {
			return err
		}
		if newer {
			return rejection("a newer version of this program has created the target's tables; use that version, or an empty database")
		}
	}
	return nil
}

// prepare creates the target's tables, removes the rows of earlier attempts, and disables the triggers. A target
// that an older release has prepared may have some that treat old records as new writes, and add rows that the source lacks.
func (c *copier) prepare(ctx context.Context) error {
	// An open journal indexes its Runs in the background, so it must not find any.
	if err := c.to.write(ctx, func(tx pgx.Tx) error { return truncateTables(ctx, tx) }); err != nil {
		return err
	}
	journal, err := journalpostgres.Open(ctx, c.to.url)
	if err != nil {
		return err
	}
	_ = journal.Close() // the migration has committed
	tokens, err := tokenpostgres.Open(ctx, c.to.url)
	if err != nil {
		return err
	}
	_ = tokens.Close()
	return c.to.write(ctx, func(tx pgx.Tx) error {
		for _, t := range c.from.tables {
			if err := checkColumns(ctx, tx, t); err != nil {
				return err
			}
		}
		if err := truncateTables(ctx, tx); err != nil { // the migration has inserted the first revision
			return err
		}
		return forEachTable(ctx, tx, `ALTER TABLE %s DISABLE TRIGGER USER`)
	})
}

// truncateTables empties those of the target's tables that exist.
func truncateTables(ctx context.Context, tx pgx.Tx) error {
	var tables string
	const list = `SELECT coalesce(string_agg(name, ', '), '') FROM unnest($1::text[]) AS name WHERE to_regclass(name) IS NOT NULL`
	if err := tx.QueryRow(ctx, list, targetTables()).Scan(&tables); err != nil || tables == "" {
		return err
	}
	_, err := tx.Exec(ctx, `TRUNCATE `+tables)
	return err
}

// forEachTable executes a statement, which has one %s for the table's name, for each table that receives rows.
func forEachTable(ctx context.Context, tx pgx.Tx, format string) error {
	for _, table := range targetTables() {
		if _, err := tx.Exec(ctx, fmt.Sprintf(format, table)); err != nil {
			return err
		}
	}
	return nil
}

// checkColumns fails unless a table has the same columns in both databases.
func checkColumns(ctx context.Context, tx pgx.Tx, t *table) error {
	var names []string
	const list = `SELECT array_agg(attname::text) FROM pg_attribute WHERE attrelid = $1::text::regclass AND attnum > 0 AND NOT attisdropped`
	if err := tx.QueryRow(ctx, list, t.target).Scan(&names); err != nil {
		return err
	}
	slices.Sort(names)
	if stored := slices.Sorted(slices.Values(t.columnNames())); !slices.Equal(names, stored) {
		return rejection("cannot copy %s: the table %s has the columns %v, but %s has %v; remove the columns that the runtime did not create",
			t.file.path, t.name, stored, t.target, names)
	}
	return nil
}

// unblock makes the target an ordinary store.
func unblock(ctx context.Context, tx pgx.Tx) error {
	if err := lock(ctx, tx, schemas...); err != nil {
		return err
	}
	if err := forEachTable(ctx, tx, `ALTER TABLE %s ENABLE TRIGGER USER`); err != nil {
		return err
	}
	for _, schema := range schemas {
		if _, err := tx.Exec(ctx, strings.ReplaceAll(unblockSchema, "SCHEMA_NAME", schema)); err != nil {
			return err
		}
	}
	_, err := tx.Exec(ctx, unblockLeases+`; DROP TABLE `+stateTable)
	return err
}
