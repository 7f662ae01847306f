package postgres_test

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/journal/storetest"
)

func open(t testing.TB, url string) *postgres.Store {
	t.Helper()
	store, err := postgres.Open(t.Context(), url)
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

// start starts a server, and checks for leaked goroutines after it stops.
func start(t *testing.T) *postgrestest.Server {
	t.Helper()
	t.Cleanup(func() { goleak.VerifyNone(t) })
	return postgrestest.Start(t)
}

func TestStore_Contract(t *testing.T) {
	server := start(t)
	t.Run("alone", func(t *testing.T) {
		storetest.Run(t, func(t *testing.T) journal.Store { return open(t, server.Database()) })
	})
	t.Run("extended", func(t *testing.T) {
		storetest.RunExtended(t, func(t *testing.T) journal.Store { return open(t, server.Database()) })
	})
	t.Run("shared", func(t *testing.T) {
		storetest.RunShared(t, func(t *testing.T) (first, second journal.Store) {
			url := server.Database()
			return open(t, url), open(t, url)
		})
	})
}

func TestOpen_ConcurrentProcessesMigrateOnce(t *testing.T) {
	server := start(t)
	url := server.Database()
	var starting sync.WaitGroup
	for owner := range 8 {
		starting.Go(func() {
			store, err := postgres.Open(t.Context(), url)
			if err != nil {
				t.Error(err)
				return
			}
			id := fmt.Sprint("run", owner)
			if err := store.Append(t.Context(), id, 0, storetest.Numbered(id, 0, started("p"))); err != nil {
				t.Error(err)
			}
			if err := store.Close(); err != nil {
				t.Error(err)
			}
		})
	}
	starting.Wait()
	if found, err := open(t, url).Runs(t.Context(), journal.Query{}); err != nil || len(found) != 8 {
		t.Errorf("there are %d runs (%v)", len(found), err)
	}
}

func started(owner string) journal.RunStarted {
	return journal.RunStarted{Spec: "s", Version: "v", Input: "go", Owner: owner, Definition: []byte("{}")}
}

func TestRead_ReportsCorruptRecord(t *testing.T) {
	server := start(t)
	for name, test := range map[string]struct {
		change string
		seq    int64
	}{
		"a record is missing":         {`DELETE FROM psych_journal.records WHERE seq = 2`, 3},
		"the first record is missing": {`DELETE FROM psych_journal.records WHERE seq = 1`, 2},
		"unknown type":                {`UPDATE psych_journal.records SET type = 'surprise' WHERE seq = 3`, 3},
		"invalid JSON":                {`UPDATE psych_journal.records SET body = '{' WHERE seq = 2`, 2},
		"an offer that is missing":    {`DELETE FROM psych_journal.run_documents; DELETE FROM psych_journal.documents WHERE digest <> 'v'`, 2},
		"a Spec that is missing":      {`DELETE FROM psych_journal.run_documents; DELETE FROM psych_journal.documents WHERE digest = 'v'`, 1},
	} {
		t.Run(name, func(t *testing.T) {
			url := server.Database()
			store := open(t, url)
			records := storetest.Numbered("run", 0, started("p"), journal.TurnStarted{Turn: 1}, journal.ModelCallFinished{Turn: 1})
			if err := store.Append(t.Context(), "run", 0, records); err != nil {
				t.Fatal(err)
			}
			server.Do(databaseOf(url), test.change)
			_, err := store.Read(t.Context(), "run", 0)
			var contradiction *journal.Contradiction
			if !errors.As(err, &contradiction) || contradiction.Seq != test.seq || contradiction.RunID != "run" {
				t.Errorf("Read = %v", err)
			}
		})
	}
}

func databaseOf(url string) string { return url[strings.LastIndex(url, "/")+1:] }

func TestAppend_RejectionDoesNotFailOthers(t *testing.T) {
	server := start(t)
	store := open(t, server.Database())
	var appending sync.WaitGroup
	for i := range 64 {
		appending.Go(func() {
			first := started("p")
			if i%8 == 0 {
				first.Spec = "zero\x00byte"
			}
			id := fmt.Sprint("run", i)
			err := store.Append(t.Context(), id, 0, storetest.Numbered(id, 0, first))
			if refused := err != nil; refused != (i%8 == 0) || refused && failure.KindOf(err) != failure.KindInternal {
				t.Errorf("append %d got %v", i, err)
			}
		})
	}
	appending.Wait()
	if records, err := store.Read(t.Context(), "zero\x00", 0); err != nil || len(records) > 0 {
		t.Errorf("an ID with NUL has %d records (%v)", len(records), err)
	}
}

func TestStore_ReturnsErrClosed(t *testing.T) {
	server := start(t)
	store := open(t, server.Database())
	if err := errors.Join(store.Close(), store.Close()); err != nil {
		t.Fatal(err)
	}
	if err := store.Append(t.Context(), "run", 0, storetest.Numbered("run", 0, started("p"))); !errors.Is(err, journal.ErrClosed) {
		t.Errorf("Append = %v", err)
	}
	if _, err := store.Read(t.Context(), "run", 0); !errors.Is(err, journal.ErrClosed) {
		t.Errorf("Read = %v", err)
	}
	if _, err := store.Renew(t.Context(), "p", time.Second); !errors.Is(err, journal.ErrClosed) {
		t.Errorf("Renew = %v", err)
	}
}
