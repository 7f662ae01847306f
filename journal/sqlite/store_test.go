package sqlite_test

import (
	"database/sql"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"go.uber.org/goleak"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/journal/storetest"
)

func open(t testing.TB, path string) *sqlite.Store {
	t.Helper()
	store, err := sqlite.Open(t.Context(), path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := store.Close(); err != nil {
			t.Error(err)
		}
	})
	return store
}

func TestStore_Contract(t *testing.T) {
	defer goleak.VerifyNone(t)
	t.Run("alone", func(t *testing.T) {
		storetest.Run(t, func(t *testing.T) journal.Store { return open(t, filepath.Join(t.TempDir(), "psych.db")) })
	})
	t.Run("extended", func(t *testing.T) {
		storetest.RunExtended(t, func(t *testing.T) journal.Store { return open(t, filepath.Join(t.TempDir(), "psych.db")) })
	})
	t.Run("shared", func(t *testing.T) {
		storetest.RunShared(t, func(t *testing.T) (first, second journal.Store) {
			path := filepath.Join(t.TempDir(), "psych.db")
			return open(t, path), open(t, path)
		})
	})
}

// storePair is two stores on one file, as two processes would have.
type storePair struct {
	journal.Store
	other journal.Store
}

func started(owner string) journal.RunStarted {
	return journal.RunStarted{Spec: "s", Version: "v", Input: "go", Owner: owner, Definition: []byte("{}")}
}

func TestAppend_IsVisibleToOtherStoresAndAfterReopen(t *testing.T) {
	path := filepath.Join(t.TempDir(), "psych.db")
	first, second := open(t, path), open(t, path)
	both := storePair{first, second}
	for seq := range int64(40) {
		entry := journal.Entry(journal.RunContinued{Owner: "p"})
		if seq == 0 {
			entry = started("p")
		}
		turn, other := both.Store, both.other
		if seq%2 == 1 {
			turn, other = other, turn
		}
		records := storetest.Numbered("run", seq, entry)
		if err := turn.Append(t.Context(), "run", seq, records); err != nil {
			t.Fatal(err)
		}
		var conflict *journal.Conflict
		if err := other.Append(t.Context(), "run", seq, records); !errors.As(err, &conflict) || conflict.Actual != seq+1 {
			t.Fatalf("the other store, at %d: %v", seq, err)
		}
	}
	if err := first.Close(); err != nil {
		t.Fatal(err)
	}
	if err := first.Append(t.Context(), "run", 40, storetest.Numbered("run", 40, journal.RunContinued{})); !errors.Is(err, journal.ErrClosed) {
		t.Errorf("a store that is closed appends: %v", err)
	}
	if _, err := first.Read(t.Context(), "run", 0); !errors.Is(err, journal.ErrClosed) {
		t.Errorf("a store that is closed reads: %v", err)
	}
	if records, err := open(t, path).Read(t.Context(), "run", 0); err != nil || len(records) != 40 {
		t.Errorf("%d records are there (%v)", len(records), err)
	}
}

// An append that conflicts with another process does not affect the others in its commit.
func TestAppend_ConflictDoesNotFailOthers(t *testing.T) {
	path := filepath.Join(t.TempDir(), "psych.db")
	store, other := open(t, path), open(t, path)
	const runs, rounds = 48, 12
	id := func(n int) string { return fmt.Sprint("run", n) }
	write := func(to journal.Store, n int, seq int64) error {
		entry := journal.Entry(journal.RunContinued{Owner: "p"})
		if seq == 0 {
			entry = started("p")
		}
		return to.Append(t.Context(), id(n), seq, storetest.Numbered(id(n), seq, entry))
	}
	for seq := range int64(rounds) {
		overtaken := int(seq) * 7 % runs
		if err := write(other, overtaken, seq); err != nil {
			t.Fatal(err)
		}
		var appending sync.WaitGroup
		for n := range runs {
			appending.Go(func() {
				err := write(store, n, seq)
				if _, late := errors.AsType[*journal.Conflict](err); late != (n == overtaken) || !late && err != nil {
					t.Errorf("round %d, run %d of which %d was overtaken: %v", seq, n, overtaken, err)
				}
			})
		}
		appending.Wait()
	}
	for n := range runs {
		if records, err := other.Read(t.Context(), id(n), 0); err != nil || len(records) != rounds {
			t.Errorf("run %d has %d records: %v", n, len(records), err)
		}
	}
}

func TestRead_ReportsCorruptRecord(t *testing.T) {
	for name, test := range map[string]struct {
		change string
		seq    int64
	}{
		"a record is missing":         {`DELETE FROM records WHERE seq = 2`, 3},
		"the first record is missing": {`DELETE FROM records WHERE seq = 1`, 2},
		"unknown type":                {`UPDATE records SET type = 'surprise' WHERE seq = 3`, 3},
		"invalid JSON":                {`UPDATE records SET body = x'7b' WHERE seq = 2`, 2},
		"an offer that is missing":    {`DELETE FROM documents WHERE digest <> 'v'`, 2},
		"a Spec that is missing":      {`DELETE FROM documents WHERE digest = 'v'`, 1},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "psych.db")
			store := open(t, path)
			records := storetest.Numbered("run", 0, started("p"), journal.TurnStarted{Turn: 1}, journal.ModelCallFinished{Turn: 1})
			if err := store.Append(t.Context(), "run", 0, records); err != nil {
				t.Fatal(err)
			}
			db, err := sql.Open("sqlite", path)
			if err != nil {
				t.Fatal(err)
			}
			defer db.Close()
			if _, err := db.ExecContext(t.Context(), test.change); err != nil {
				t.Fatal(err)
			}
			_, err = store.Read(t.Context(), "run", 0)
			var contradiction *journal.Contradiction
			if !errors.As(err, &contradiction) || contradiction.Seq != test.seq || contradiction.RunID != "run" {
				t.Errorf("Read = %v", err)
			}
		})
	}
}

func TestOpen_RejectsNewerSchemaAndInvalidPath(t *testing.T) {
	path := filepath.Join(t.TempDir(), "psych.db")
	if err := open(t, path).Close(); err != nil {
		t.Fatal(err)
	}
	db, err := sql.Open("sqlite", path)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if _, err := db.ExecContext(t.Context(), `UPDATE journal_schema SET version = 1000`); err != nil {
		t.Fatal(err)
	}
	_, err = sqlite.Open(t.Context(), path)
	if failure.KindOf(err) != failure.KindSpecInvalid || !strings.Contains(err.Error(), "cannot be used as the journal: a newer version of this program wrote it") {
		t.Errorf("newer schema: %v", err)
	}
	if _, err := sqlite.Open(t.Context(), filepath.Join(path, "nowhere")); failure.KindOf(err) != failure.KindSpecInvalid {
		t.Errorf("invalid path: %v", err)
	}
}

// Content that repeats in each turn is stored once.
func TestAppend_StoresRepeatedTurnContentOnce(t *testing.T) {
	path := filepath.Join(t.TempDir(), "psych.db")
	store := open(t, path)
	tools := make([]journal.OfferedTool, 300)
	for i := range tools {
		tools[i] = journal.OfferedTool{Name: fmt.Sprint("crm__tool", i), Server: "crm", Tool: fmt.Sprint("tool", i), Class: "read-only"}
	}
	servers := []journal.OfferedServer{{Name: "crm", Reachable: true, ToolCount: len(tools)}}
	seq := int64(0)
	write := func(entries ...journal.Entry) {
		t.Helper()
		if err := store.Append(t.Context(), "run", seq, storetest.Numbered("run", seq, entries...)); err != nil {
			t.Fatal(err)
		}
		seq += int64(len(entries))
	}
	size := func() (bytes int64) {
		db, err := sql.Open("sqlite", path)
		if err != nil {
			t.Fatal(err)
		}
		defer db.Close()
		query := `SELECT (SELECT page_count FROM pragma_page_count()) * (SELECT page_size FROM pragma_page_size())`
		if err := db.QueryRowContext(t.Context(), query).Scan(&bytes); err != nil {
			t.Fatal(err)
		}
		return bytes
	}
	write(started("p"))
	const turns = 500
	before := size()
	for turn := range turns {
		id := fmt.Sprint("call_", turn)
		write(journal.TurnStarted{Turn: turn + 1, Tools: tools, Servers: servers})
		write(journal.ModelCallFinished{
			Turn: turn + 1, Text: "Let me look that up.", RequestBytes: 12345, DurationMS: 678,
			ToolCalls: []journal.RequestedCall{{CallID: id, Name: "crm__tool7", Arguments: `{"order":1043,"detail":"full"}`}},
		})
		write(journal.ToolCallStarted{CallID: id, Name: "crm__tool7", Server: "crm", Tool: "tool7", Arguments: []byte(`{"order":1043,"detail":"full"}`)})
		write(journal.ToolCallFinished{CallID: id, Name: "crm__tool7", Outcome: journal.OutcomeOK, Result: "a teapot, on its way since Monday", DurationMS: 12})
	}
	if each := (size() - before) / turns; each > 1500 {
		t.Errorf("a turn takes %d bytes, more than 1500", each)
	} else {
		t.Logf("a turn takes %d bytes", each)
	}
}
