package sqlitefile

import (
	"context"
	"database/sql"
	"path/filepath"
	"strings"
	"testing"
)

func TestOpen_ErrorNamesItsCause(t *testing.T) {
	options := Options{What: "the store", Migrate: func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, "DROP TABLE absent")
		return err
	}}
	for name, want := range map[string]string{
		"psych.db":               "no such table: absent",
		strings.Repeat("a", 300): "its file status cannot be read: file name too long",
	} {
		_, err := Open(t.Context(), filepath.Join(t.TempDir(), name), options)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
