package storage_test

import (
	"fmt"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/pgcost"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
)

// A connection keeps the plans that it made while the journal was almost empty, until the table is analyzed.
func TestAppend_ReadsOnlyItsOwnRunInANewJournal(t *testing.T) {
	t.Parallel()
	const runs, maxRowsPerRun = 200, 30
	meter := pgcost.Start(t)
	check(must(postgres.Open(t.Context(), meter.URL)).Close())
	read := meter.RowsRead("runs", func() {
		store := must(postgres.Open(t.Context(), meter.URL))
		defer store.Close()
		for i := range runs {
			id := fmt.Sprint("run", i)
			check(write(t, store, id, 0, epoch, start("acme", "crm")))
			check(write(t, store, id, 1, epoch, journal.ModelCallFinished{Turn: 1, Cost: 0.25})) // changes only the totals
			check(write(t, store, id, 2, epoch, completed))
		}
	})
	if read < runs || read > runs*maxRowsPerRun {
		t.Errorf("the commits of %d Runs read %d rows of the table runs", runs, read)
	}
}
