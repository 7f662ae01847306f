package postgres_test

import (
	"reflect"
	"strconv"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/storetest"
	"github.com/psych-systems/psych-go/model"
)

func TestAppend_CompressesRecords(t *testing.T) {
	server := start(t)
	url := server.Database()
	store, text := open(t, url), strings.Repeat("The order has shipped. ", 2000)
	entries := []journal.Entry{started("p")}
	for turn := 1; turn <= 40; turn++ {
		entries = append(entries, journal.TurnStarted{Turn: turn}, journal.ModelCallFinished{Turn: turn, Text: text})
	}
	entries = append(entries, journal.RunFinished{State: journal.StateCompleted, Text: text})
	if err := store.Append(t.Context(), "run", 0, storetest.Numbered("run", 0, entries...)); err != nil {
		t.Fatal(err)
	}
	if n := server.Count(databaseOf(url), `SELECT count(*) FROM psych_journal.records WHERE get_byte(body, 0) = 120 AND length(body) < 1000`); n != 41 {
		t.Errorf("%d of 41 long records are compressed", n)
	}
	records, err := store.Read(t.Context(), "run", 0)
	if err != nil || len(records) != len(entries) || records[2].Entry.(journal.ModelCallFinished).Text != text {
		t.Fatalf("read %d of %d records: %v", len(records), len(entries), err)
	}
	// A page is limited by the size in memory: 1 MiB holds 23 of these responses.
	if page, more, err := store.ReadPage(t.Context(), "run", 0, journal.DetailWhole); err != nil || !more || len(page) != 1+2*23 {
		t.Errorf("a page has %d records, more: %v, error: %v", len(page), more, err)
	}
	// The backfill reads the records to index the answer.
	server.Do(databaseOf(url), `DELETE FROM psych_journal.run_endings; INSERT INTO psych_journal.undetailed_runs SELECT id FROM psych_journal.runs`)
	if found, err := store.Search(t.Context(), journal.Filter{Text: "has shipped"}); err != nil || len(found) != 1 {
		t.Errorf("Search = %v, %v", found, err)
	}
}

// followUp returns the first entry of a Run whose history has n messages of 46 KB.
func followUp(n int) journal.RunStarted {
	entry := started("p")
	for i := range n {
		text := strconv.Itoa(i) + strings.Repeat("The order has shipped. ", 2000)
		entry.History = append(entry.History, model.Message{Role: model.RoleUser, Text: text})
	}
	return entry
}

func TestAppend_CompressesHistories(t *testing.T) {
	server := start(t)
	url := server.Database()
	// write stores a Run with a history through a new store, reads it back, and returns how many messages are compressed.
	write := func(id string, messages int) int {
		t.Helper()
		store := open(t, url)
		entry := followUp(messages)
		if err := store.Append(t.Context(), id, 0, storetest.Numbered(id, 0, entry)); err != nil {
			t.Fatal(err)
		}
		records, err := store.Read(t.Context(), id, 0)
		if err != nil || !reflect.DeepEqual(records[0].Entry.(journal.RunStarted).History, entry.History) {
			t.Fatalf("the history of %s changed: %v", id, err)
		}
		return server.Count(databaseOf(url), `SELECT count(*) FROM psych_journal.documents WHERE get_byte(body, 0) = 120`)
	}
	if n := write("short", 2); n != 2 {
		t.Errorf("%d of 2 messages were compressed", n)
	}
	// The history exceeds both a page and the 1 MiB that one record compresses.
	if n := write("long", 40) - 2; n != 23 {
		t.Errorf("%d messages of a long history were compressed, want 23", n)
	}
}
