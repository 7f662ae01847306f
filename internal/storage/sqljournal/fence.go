package sqljournal

import (
	"encoding/base64"
	"encoding/hex"
	"fmt"

	"github.com/psych-systems/psych-go/internal/storage/schemaversion"
)

const fenceMessage = `'the store is encrypted, and this process has no content key; restart it with the key'`

// Fence returns the statements that close a store to processes without its content key. They may be repeated.
//
// The mark in the schema version keeps such a process from starting. The triggers reject the writes of one that had
// already opened the store, as a paused process or a long command may have. So no plain row appears behind a conversion.
func Fence(d Dialect) []Statement {
	script := []string{fmt.Sprintf(`UPDATE %s SET version = version + %d WHERE version < %[2]d`,
		d.Pick("journal_schema", "psych_journal.layout"), schemaversion.Encrypted)}
	if d == Postgres {
		script = append(script, `CREATE OR REPLACE FUNCTION psych_journal.reject_plain() RETURNS trigger LANGUAGE plpgsql
			AS 'BEGIN RAISE '`+fenceMessage+`'; END'`)
	}
	for _, column := range leadingColumns {
		isPlain := column.newValueIsPlain(d)
		// A plain row that awaits its conversion may be rewritten unchanged.
		isChanged := ` AND NEW.` + column.name + ` <> OLD.` + column.name
		script = append(script, column.trigger(d, "insert", `INSERT`, isPlain)...)
		script = append(script, column.trigger(d, "update", `UPDATE OF `+column.name, isPlain+isChanged)...)
	}
	statements := make([]Statement, len(script))
	for i, sql := range script {
		statements[i].SQL = sql
	}
	return statements
}

// newValueIsPlain returns a trigger's condition that the column is not sealed, but must be.
func (c *sealedColumn) newValueIsPlain(d Dialect) string {
	digits := hex.EncodeToString([]byte(sealedMagic))
	magic := d.Pick(`x'`+digits+`'`, `decode('`+digits+`', 'hex')`)
	length := len(sealedMagic)
	if c.isText {
		text := base64.StdEncoding.EncodeToString([]byte(sealedMagic))
		magic = `'` + text + `'`
		length = len(text)
	}
	return fmt.Sprintf(`substr(NEW.%s, 1, %d) IS DISTINCT FROM %s AND NOT %s`, c.name, length, magic, c.isExempt("NEW"))
}

// trigger returns the statements that make an event on the column's table fail under a condition.
func (c *sealedColumn) trigger(d Dialect, suffix, event, condition string) []string {
	name := "sealed_" + c.table + "_" + suffix
	action := d.Pick(`BEGIN SELECT RAISE(FAIL, `+fenceMessage+`); END`, `EXECUTE FUNCTION psych_journal.reject_plain()`)
	return []string{
		`DROP TRIGGER IF EXISTS ` + name + d.Pick("", ` ON `+c.qualifiedTable()),
		`CREATE TRIGGER ` + name + ` AFTER ` + event + ` ON ` + c.qualifiedTable() + ` FOR EACH ROW WHEN (` + condition + `) ` + action,
	}
}
