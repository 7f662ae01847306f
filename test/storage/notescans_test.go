package storage_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/testutil/pgcost"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/messages"
)

// Each chat message looks up several notes, and one with an idempotency key adds a note. The statistics here say that a
// tenant has one note, but acme has many.
func TestNotes_AreFoundWithoutReadingTheTenantsOtherNotes(t *testing.T) {
	t.Parallel()
	const (
		tenantNotes = 2000
		addNotes    = `INSERT INTO notes SELECT %s, 'ann', md5(i::text) || md5(i::text), 'x', %s FROM generate_series(1, %d) AS i`
		never       = `9000000000000000000`
	)
	meter := pgcost.Start(t)
	check(must(postgres.Open(t.Context(), meter.URL)).Close())
	meter.Exec(fmt.Sprintf(addNotes, `'tenant' || i`, never, 20_000) + `; ANALYZE notes`)
	meter.Exec(fmt.Sprintf(addNotes, `'acme'`, `CASE WHEN i <= 10 THEN i ELSE `+never+` END`, tenantNotes))
	ann := messages.Scope{Tenant: "acme", Principal: "ann"}
	read := meter.RowsRead("notes", func() {
		store := must(postgres.Open(t.Context(), meter.URL))
		defer store.Close()
		check(store.PutNote(t.Context(), ann, "a", []byte("value"), time.Hour)) // also deletes the expired notes

		// PostgreSQL may change a statement's plan after five executions.
		for i := range 8 {
			expect(t, "the note", string(must(store.Note(t.Context(), ann, "a"))), "value")
			expect(t, "a missing note", string(must(store.Note(t.Context(), ann, "9"))), "")
			for name, want := range map[string]error{"a": storeext.ErrNoteExists, "9": nil} {
				ctx := storeext.WithAbsentNotes(t.Context(), []journal.Note{{Scope: ann, Name: name}})
				first := journal.Record{RunID: fmt.Sprint("run", name, i), Seq: 1, At: epoch, Entry: start("acme", "crm")}
				if err := store.Append(ctx, first.RunID, 0, []journal.Record{first}); !errors.Is(err, want) {
					t.Errorf("an append that needs the note %s to be absent returned %v, want %v", name, err, want)
				}
			}
		}
	})
	expect(t, "the notes left", meter.Number(`SELECT count(*) FROM notes WHERE tenant = 'acme'`), tenantNotes-10+1)
	if read >= tenantNotes {
		t.Errorf("the lookups read %d notes", read)
	}
}
