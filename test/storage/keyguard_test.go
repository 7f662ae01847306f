package storage_test

import (
	"encoding/json"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/core/seal"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/secret"
)

// expectNoWrites checks that each way to write fails because the data key is lost.
func expectNoWrites(t *testing.T, s sqlStore) {
	t.Helper()
	ctx := t.Context()
	for what, err := range map[string]error{
		"a Run":      write(t, s, "late", 0, epoch, markedStart(0)),
		"a note":     s.PutNote(ctx, ann, inventory.Title.Name("late"), []byte(marker), 0),
		"memory":     s.ChangeMemory(ctx, journal.MemoryChange{MemoryFile: markedMemory}),
		"a schedule": s.PutSchedule(ctx, journal.StoredSchedule{ID: "late", Scope: ann, Revision: 1, Body: []byte(marker)}),
	} {
		if !errors.Is(err, storeext.ErrDataKeyLost) {
			t.Errorf("writing %s returned %v", what, err)
		}
	}
	expect(t, "whether the store reports the loss", encryptionOf(s).DataKeyLost, true)
}

func TestEncryptedStore_WritesOnlyWhileItsDataKeyIsStored(t *testing.T) {
	eachSystem(t, func(t *testing.T, create func(*testing.T) *location) {
		l, other := create(t), create(t)
		s := l.open(contentKey)
		opensWith := func(keys ...secret.Text) bool {
			return must(storeext.InternalOf(s).(storeext.Encrypter).OpensWith(t.Context(), keys))
		}
		fill(t, s, "1")
		expect(t, "whether its own key fits", opensWith(), true)

		// A rotation elsewhere keeps the data key, whichever kind of write sees it first.
		must(l.open(otherKey, contentKey).Rekey(t.Context()))
		check(s.PutNote(t.Context(), ann, inventory.Title.Name("rotated"), []byte(marker), 0))
		must(l.open(otherKey).Rekey(t.Context()))
		fill(t, s, "2")
		expect(t, "which keys fit", []bool{opensWith(), opensWith(contentKey, otherKey)}, []bool{false, true})

		const keyRow = ` WHERE name = 'data-key'`
		own := l.values(`SELECT value FROM notes` + keyRow)[0]
		other.open(contentKey)
		must(l.Exec(`UPDATE notes SET value = $1`+keyRow, []byte(other.values(`SELECT value FROM notes` + keyRow)[0])))
		expectNoWrites(t, s)
		must(l.Exec(`UPDATE notes SET value = $1`+keyRow, []byte(own)))
		fill(t, s, "3")
		expect(t, "whether the store still reports a loss", encryptionOf(s).DataKeyLost, false)
		must(l.Exec(`DELETE FROM notes` + keyRow))
		expectNoWrites(t, s)
	})
}

func TestEncryptedStore_WritesNothingToASnapshotFromBeforeItsKey(t *testing.T) {
	t.Parallel()
	primary := postgrestest.Start(t)
	url := primary.Database()
	l := &location{t: t, url: url}
	fill(t, l.open(), "1")
	standby := primary.Standby()
	standby.Disconnect()
	l.url = standby.Both(url)
	s := l.open(contentKey)
	fill(t, s, "2")
	primary.Crash()
	standby.Promote()

	expectNoWrites(t, s)
	if err := storeext.InternalOf(s).AbandonTree(t.Context(), "run1"); !errors.Is(err, storeext.ErrDataKeyLost) {
		t.Errorf("abandoning a Run that only looks damaged returned %v", err)
	}
	restarted := l.open(contentKey)
	expect(t, "the Runs after a restart", len(must(restarted.Runs(t.Context(), journal.Query{}))), 1)
	expectNoWrites(t, s)
	check(restarted.PutNote(t.Context(), ann, inventory.Title.Name("new"), []byte(marker), time.Hour))
}

func TestEncryptedStore_GetsNoKeyWithWhiteSpace(t *testing.T) {
	eachLocation(t, func(t *testing.T, l *location) {
		for _, text := range []string{contentKey.Reveal() + "\n", " " + contentKey.Reveal(), contentKey.Reveal() + "\r\n"} {
			_, err := l.tryOpen(secret.NewText(text))
			expectFailure(t, err, failure.KindSpecInvalid, "white space")
		}
		keyless := l.open()
		check(write(t, keyless, "waiting", 0, epoch, markedStart(0)))
		l.open(contentKey)
		_, err := l.open(secret.NewText(otherKey.Reveal()+"\n"), contentKey).Rekey(t.Context())
		expectFailure(t, err, failure.KindSpecInvalid, "white space")
		err = storeext.InternalOf(keyless).AbandonTree(t.Context(), "waiting")
		expectFailure(t, err, failure.KindSpecInvalid, "no content key")

		// Earlier releases accepted such a key.
		must(l.open(contentKey).Rekey(t.Context()))
		inBlock := secret.NewText(contentKey.Reveal() + "\n")
		l.replaceContentKey(contentKey, inBlock)
		s := l.open(inBlock)
		must(s.Rekey(t.Context()))
		expect(t, "the records", len(must(s.Read(t.Context(), "waiting", 0))), 1)
	})
}

func TestRekey_ReportsItsProgress(t *testing.T) {
	eachLocation(t, func(t *testing.T, l *location) {
		fill(t, l.open(), "1")
		var counts []int
		encrypter := storeext.InternalOf(l.open(contentKey)).(storeext.Encrypter)
		converted := must(encrypter.RekeyWithProgress(t.Context(), func(count int) { counts = append(counts, count) }))
		counts = slices.Compact(counts)
		if len(counts) < 3 || !slices.IsSorted(counts) || counts[len(counts)-1] != converted {
			t.Errorf("the progress of %d rows was %v", converted, counts)
		}
	})
}

// replaceContentKey encrypts the stored data key with another content key.
func (l *location) replaceContentKey(from, to secret.Text) {
	const purpose, keyRow = "psych-go data key 1", ` WHERE name = 'data-key'`
	var row map[string][]byte
	check(json.Unmarshal([]byte(l.values(`SELECT value FROM notes` + keyRow)[0]), &row))
	dataKey, _ := must(seal.Derive(from, purpose)).Open(row["key"])
	row["key"] = must(seal.Derive(to, purpose)).Seal(dataKey)
	must(l.Exec(`UPDATE notes SET value = $1`+keyRow, must(json.Marshal(row))))
}
