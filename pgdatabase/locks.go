package pgdatabase

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	"github.com/jackc/pgx/v5"
)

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
