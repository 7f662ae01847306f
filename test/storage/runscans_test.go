package storage_test

import (
	"fmt"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/pgcost"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
)

// expectFewRowsPerRun calls use for each of many new Runs, and fails if that scans the table runs. A connection keeps the
// plans that it made while the journal was almost empty, until the table is analyzed.
func expectFewRowsPerRun(t *testing.T, use func(store *postgres.Store, id string)) {
	t.Helper()
	const runs, maxRowsPerRun = 200, 30
	meter := pgcost.Start(t)
	check(must(postgres.Open(t.Context(), meter.URL)).Close())
	read := meter.RowsRead("runs", func() {
		store := must(postgres.Open(t.Context(), meter.URL))
		defer store.Close()
		for i := range runs {
			use(store, fmt.Sprint("run", i))
		}
	})
	if read < runs || read > runs*maxRowsPerRun {
		t.Errorf("%d Runs needed %d rows of the table runs", runs, read)
	}
}

func TestAppend_ReadsOnlyItsOwnRunInANewJournal(t *testing.T) {
	t.Parallel()
	expectFewRowsPerRun(t, func(store *postgres.Store, id string) {
		check(write(t, store, id, 0, epoch, start("acme", "crm")))
		check(write(t, store, id, 1, epoch, journal.ModelCallFinished{Turn: 1, Cost: 0.25})) // changes only the totals
		check(write(t, store, id, 2, epoch, completed))
	})
}

// Each follow-up makes this search.
func TestSearch_ReadsOnlyItsConversationInANewJournal(t *testing.T) {
	t.Parallel()
	expectFewRowsPerRun(t, func(store *postgres.Store, id string) {
		check(write(t, store, id, 0, epoch, start("acme", "crm"), completed))
		newest := journal.Filter{Query: journal.Query{Tenant: "acme", Limit: 1}, Conversation: id, Kind: journal.KindAgent}
		expect(t, "the Runs found", len(must(store.Search(t.Context(), newest))), 1)
	})
}

// A follow-up may come long after its conversation's last message.
func TestSearch_SkipsTheNewerRunsOfOtherConversations(t *testing.T) {
	t.Parallel()
	expectFewRowsPerRun(t, func(store *postgres.Store, id string) {
		started := start("acme", "crm")
		started.Scope.Principal = "ann"
		check(write(t, store, id, 0, epoch, started, completed))
		query := journal.Query{Tenant: "acme", Principal: "ann", Limit: 1}
		newest := journal.Filter{Query: query, Conversation: "run0", Kind: journal.KindAgent}
		expect(t, "the Runs found", len(must(store.Search(t.Context(), newest))), 1)
	})
}
