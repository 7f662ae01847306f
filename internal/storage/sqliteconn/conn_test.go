package sqliteconn

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"modernc.org/sqlite"
)

func TestCached_WorksAfterErrorsAndWhenCacheIsFull(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "test.db")
	db := Open(&sqlite.Driver{}, path+"?_pragma=journal_mode(WAL)")
	defer db.Close()
	const insert = `INSERT INTO t VALUES (?)`
	for i, step := range []struct {
		query string
		args  []any
		fails bool
	}{
		{insert, []any{1}, true}, // no table
		{`CREATE TABLE t (n INTEGER PRIMARY KEY)`, nil, false},
		{insert, []any{1}, false},
		{insert, []any{1}, true},
		{insert, []any{5, struct{}{}}, true},
		{insert, nil, true},
		{insert, []any{2}, false},
	} {
		if _, err := db.ExecContext(t.Context(), step.query, &Cached{Args: step.args}); (err != nil) != step.fails {
			t.Fatalf("step %d: error is %v", i, err)
		}
	}
	for i := range 2 * (maxPrepared + 1) {
		var got int
		err := db.QueryRowContext(t.Context(), fmt.Sprintf(`SELECT sum(n) + ? + %d FROM t`, i/2), &Cached{Args: []any{i}}).Scan(&got)
		if want := 3 + i + i/2; got != want || err != nil {
			t.Fatalf("got %d, %v; want %d", got, err, want)
		}
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(path + "-wal"); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the log remains after Close, so a statement is still open: %v", err)
	}
}
