package sqljournal

import (
	"context"
	"embed"
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"strings"
)

//go:embed schema4/*.sql schema5/*.sql schema6/*.sql
var schemaFiles embed.FS

var (
	textType    = regexp.MustCompile(`\bTEXT\b`)
	sqliteTypes = strings.NewReplacer(
		"BIGINT GENERATED ALWAYS AS IDENTITY PRIMARY KEY", "INTEGER PRIMARY KEY AUTOINCREMENT",
		"BIGINT", "INTEGER", "BYTEA", "BLOB", "DOUBLE PRECISION", "REAL", "psych_journal.", "",
	)
)

// OldestSchema is the oldest schema version on which this code can read Runs and record decisions without migrating the
// database first. A statement on those paths that uses a table or column of a later schema must therefore go through
// [Store.since], or check Store.schema.
const OldestSchema = 4

// since returns the DB to use for a query of tables that were added in the given schema version. If the database has an
// older schema, those tables do not exist. The result is then a stand-in whose reads succeed and return no rows.
func (s *Store) since(schema int) DB {
	if s.schema < schema {
		return withoutRows{s.db}
	}
	return s.db
}

type withoutRows struct{ DB }

func (withoutRows) Read(context.Context, func(context.Context, Querier) error) error { return nil }

// Schema returns the SQL script that this package contributes to the migration to a schema version. It joins the files
// of that version's directory, such as schema5, in name order. For versions before 4 it is empty.
//
// NAME.sqlite.sql and NAME.postgres.sql apply verbatim to one dialect. NAME.sql is written for PostgreSQL and
// translated for SQLite; its TEXT columns sort bytewise in both.
func Schema(version int, dialect Dialect) string {
	// Reading embedded files cannot fail.
	names, _ := fs.Glob(schemaFiles, fmt.Sprintf("schema%d/*.sql", version))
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
