package postgres

import (
	"embed"
	"fmt"

	"github.com/psych-systems/psych-go/internal/storage/sqljournal"
)

//go:embed migrations/*.sql
var migrationFiles embed.FS

// migrations adds the DDL that is shared with SQLite to the migration files.
type migrations struct{ embed.FS }

func (m migrations) ReadFile(name string) ([]byte, error) {
	var version int
	if _, err := fmt.Sscanf(name, "migrations/%d.sql", &version); err != nil {
		return nil, err
	}
	script, err := m.FS.ReadFile(name)
	return append(script, sqljournal.Schema(version, sqljournal.Postgres)...), err
}
