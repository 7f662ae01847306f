package postgres_test

import (
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/storetest"
)

func TestAppend_CompressesInNewJournal(t *testing.T) {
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
	if n := server.Count(databaseOf(url), `SELECT count(*) FROM psych_journal.records WHERE type LIKE '%@5' AND length(body) < 1000`); n != 41 {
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
