package storecopy

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/storage/sqljournal"
)

// finish verifies the target, and unblocks it in the same transaction.
func (c *copier) finish(ctx context.Context) error {
	c.startPhase("verifying", 0)
	var differing *table
	err := c.to.write(ctx, func(tx pgx.Tx) error {
		for _, t := range c.from.tables {
			stored, err := c.checksumOf(ctx, tx, t)
			if err != nil {
				return err
			}
			if stored != t.checksum {
				differing = t
				_, err := tx.Exec(ctx, `UPDATE `+stateTable+` SET copied = 0`)
				return err
			}
		}
		if err := c.setCounters(ctx, tx); err != nil {
			return err
		}
		// Without statistics, the first queries would scan whole tables.
		if err := forEachTable(ctx, tx, `ANALYZE %s`); err != nil {
			return err
		}
		if err := c.from.endSnapshot(ctx); err != nil {
			return err
		}
		if err := unblock(ctx, tx); err != nil {
			return err
		}
		return c.fence(ctx, tx)
	})
	if err == nil && differing != nil {
		return failure.New(failure.KindInternal, "the verification failed: "+differing.target+" differs from the source. "+
			"The target stays blocked; run the command again to copy everything again", nil)
	}
	return err
}

// fence closes the copy of an encrypted store to processes without its content key, as the source is.
func (c *copier) fence(ctx context.Context, tx pgx.Tx) error {
	if !c.from.journal.isEncrypted {
		return nil
	}
	return execStatements(ctx, tx, sqljournal.Fence(sqljournal.Postgres))
}

func execStatements(ctx context.Context, tx pgx.Tx, statements []sqljournal.Statement) error {
	for _, statement := range statements {
		if _, err := tx.Exec(ctx, statement.SQL, statement.Args...); err != nil {
			return err
		}
	}
	return nil
}

// checksumOf reads a table back from the target.
func (c *copier) checksumOf(ctx context.Context, tx pgx.Tx, t *table) (stored checksum, err error) {
	// This mode uses the binary format whatever the URL specifies. As text, a server's settings could round numbers.
	rows, err := tx.Query(ctx, `SELECT `+t.columnList()+` FROM `+t.target, pgx.QueryExecModeDescribeExec)
	if err != nil {
		return stored, err
	}
	defer rows.Close()
	for rows.Next() {
		values, err := rows.Values()
		if err != nil {
			return stored, err
		}
		stored.add(values)
		c.advance()
	}
	return stored, rows.Err()
}

// findSequence selects the name of the sequence of the table $1, or NULL.
const findSequence = `SELECT max(pg_get_serial_sequence($1::text, attname)) FROM pg_attribute WHERE attrelid = $1::text::regclass AND attidentity <> ''`

// setCounters makes the target's sequences continue where the source's counters are. The highest stored ID would not
// do, because the ID of a deleted row must not be assigned again.
func (c *copier) setCounters(ctx context.Context, tx pgx.Tx) error {
	for _, t := range c.from.tables {
		var sequence *string
		if err := tx.QueryRow(ctx, findSequence, t.target).Scan(&sequence); err != nil {
			return err
		}
		if sequence == nil {
			continue
		}
		last, err := c.from.lastID(ctx, t.name)
		if err != nil {
			return err
		}
		if err := setSequence(ctx, tx, *sequence, last); err != nil {
			return err
		}
	}
	last, err := c.from.lastTokenVersion(ctx)
	if err != nil {
		return err
	}
	return setSequence(ctx, tx, tokenCounter, last)
}

func setSequence(ctx context.Context, tx pgx.Tx, sequence string, last int64) error {
	_, err := tx.Exec(ctx, `SELECT setval($1::text::regclass, $2, false)`, sequence, last+1)
	return err
}
