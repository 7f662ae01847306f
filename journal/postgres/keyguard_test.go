package postgres_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/journal/storetest"
	"github.com/psych-systems/psych-go/secret"
)

func TestOpenEncrypted_ChecksTheDataKeyInTheRoundTripOfAnAppendOrNote(t *testing.T) {
	relay := nettest.NewPostgresRelay(t, start(t).Database())
	store, err := postgres.OpenEncrypted(t.Context(), relay.URL, secret.NewText("a content key of some length"))
	testfail.On(t, err)
	defer store.Close()
	write := func(id string) {
		entry := started("p")
		testfail.On(t, store.Append(t.Context(), id, 0, storetest.Numbered(id, 0, entry)))
		testfail.On(t, store.PutNote(t.Context(), entry.Scope, inventory.Title.Name(id), []byte(`"a title"`), 0))
	}
	write("first") // the writer asks which server it has

	since := time.Now()
	write("second")
	guarded := 0
	for _, trip := range relay.Trips(since, time.Now()) {
		executes := func(text string) bool {
			return slices.ContainsFunc(trip.Statements, func(statement string) bool {
				return strings.Contains(statement, text) && !strings.HasPrefix(statement, "PREPARE ")
			})
		}
		if !executes("FROM psych_journal.notes") {
			continue
		}
		guarded++
		if !executes("INSERT INTO") {
			t.Errorf("the data key is read in a round trip of its own: %q", trip.Statements)
		}
	}
	if guarded < 2 { // a loaded machine may cause a retry
		t.Errorf("%d of the two writes have checked the data key", guarded)
	}
}
