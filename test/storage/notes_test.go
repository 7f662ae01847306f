package storage_test

import (
	"errors"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/storetest"
	"github.com/psych-systems/psych-go/messages"
)

func TestAgreeOnNote_KeepsFirstValueUntilItExpires(t *testing.T) {
	eachDatabase(t, func(t *testing.T, db *database) {
		agree := func(s store, value string, ttl time.Duration) string {
			return string(must(storeext.InternalOf(s).AgreeOnNote(t.Context(), ann, "key", []byte(value), ttl)))
		}
		expiry := func() int { return db.number(`SELECT expires_at FROM notes`) }
		expect(t, "the first value", agree(db.a, "first", time.Hour), "first")
		first := expiry()
		expect(t, "the value for another process", agree(db.b, "second", 2*time.Hour), "first")
		expect(t, "its expiry", expiry(), first)

		must(db.Exec(`UPDATE notes SET expires_at = 1`))
		expect(t, "the value after the expiry", agree(db.a, "third", time.Hour), "third")
		expect(t, "the value that it keeps", agree(db.b, "fourth", time.Hour), "third")
	})
}

func TestAppend_WritesNothingIfAnAbsentNoteExists(t *testing.T) {
	eachDatabase(t, func(t *testing.T, db *database) {
		appendWithout := func(id, name string) error {
			ctx := storeext.WithAbsentNotes(t.Context(), []journal.Note{{Scope: ann, Name: name}})
			return db.a.Append(ctx, id, 0, storetest.Numbered(id, 0, start("acme", "spec")))
		}
		check(db.b.(journal.NoteStore).PutNote(t.Context(), ann, "lost", []byte("1"), time.Hour))
		if err := appendWithout("repeat", "lost"); !errors.Is(err, storeext.ErrNoteExists) {
			t.Errorf("the append returned %v, want ErrNoteExists", err)
		}
		expect(t, "Runs after the rejected append", db.number(`SELECT count(*) FROM runs`), 0)

		check(appendWithout("other", "missing"))
		must(db.Exec(`UPDATE notes SET expires_at = 1`))
		check(appendWithout("repeat", "lost"))
		expect(t, "records", db.number(`SELECT count(*) FROM records`), 2)
	})
}

func TestSuccessor_SkipsOnlyMarkedIDsWithoutARun(t *testing.T) {
	eachDatabase(t, func(t *testing.T, db *database) {
		expectSuccessor := func(wantID string, wantExists bool) {
			t.Helper()
			id, exists, err := runstore.Successor(t.Context(), db.a, "acme", "run")
			if id != wantID || exists != wantExists || err != nil {
				t.Errorf("Successor = %s, %v, %v; want %s, %v", id, exists, err, wantID, wantExists)
			}
		}
		mark := func(tenant, id string) {
			check(db.b.(journal.NoteStore).PutNote(t.Context(), messages.Scope{Tenant: tenant}, inventory.DeletedRun.Name(id), []byte("1"), time.Hour))
		}
		second := runlog.NextID("run")
		third := runlog.NextID(second)
		mark("other", second)
		expectSuccessor(second, false)
		mark("acme", second)
		expectSuccessor(third, false)
		check(write(t, db.b, third, 0, epoch, start("acme", "spec")))
		expectSuccessor(third, true)
		mark("acme", third) // a deletion has started
		expectSuccessor(third, true)
	})
}
