package sqljournal

import (
	"embed"
	"io/fs"
	"path"
	"regexp"
	"strings"
)

//go:embed schema4/*.sql
var schemaFiles embed.FS

var (
	textType    = regexp.MustCompile(`\bTEXT\b`)
	sqliteTypes = strings.NewReplacer(
		"BIGINT GENERATED ALWAYS AS IDENTITY PRIMARY KEY", "INTEGER PRIMARY KEY AUTOINCREMENT",
		"BIGINT", "INTEGER", "BYTEA", "BLOB", "DOUBLE PRECISION", "REAL", "psych_journal.", "",
	)
)

// Schema4 returns the migration to journal schema 4: the files of schema4 in name order.
// NAME.sqlite.sql and NAME.postgres.sql apply verbatim to one dialect. NAME.sql is written for
// PostgreSQL and translated for SQLite; its TEXT columns sort bytewise in both.
func Schema4(dialect Dialect) string {
	// Reading embedded files cannot fail.
	names, _ := fs.Glob(schemaFiles, "schema4/*.sql")
	var script []string
	for _, name := range names {
		content, _ := schemaFiles.ReadFile(name)
		ddl := string(content)
		switch path.Ext(strings.TrimSuffix(name, ".sql")) {
		case "":
			script = append(script, dialect.Pick(sqliteTypes.Replace(ddl), textType.ReplaceAllString(ddl, `TEXT COLLATE "C"`)))
		case "." + string(dialect):
			script = append(script, ddl)
		}
	}
	return strings.Join(script, "\n")
}
