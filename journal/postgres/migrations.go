package postgres

import (
	"embed"

	"github.com/psych-systems/psych-go/internal/storage/sqljournal"
)

//go:embed migrations/*.sql
var migrationFiles embed.FS

// migrations adds the DDL that is shared with SQLite to the migration files.
type migrations struct{ embed.FS }

func (m migrations) ReadFile(name string) ([]byte, error) {
	script, err := m.FS.ReadFile(name)
	if name == "migrations/0004.sql" {
		script = append(script, sqljournal.Schema4(sqljournal.Postgres)...)
	}
	return script, err
}
