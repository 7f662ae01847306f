package storage_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/storage/sqljournal"
	"github.com/psych-systems/psych-go/internal/storage/storecopy"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
)

// rewriting returns the options of a rewrite. A nil newKey makes the target plain.
func rewriting(from, to *location, newKey *secret.Text, keys ...secret.Text) storecopy.RewriteOptions {
	options := storecopy.RewriteOptions{
		Dialect:  sqljournal.SQLite,
		From:     from.file,
		To:       to.file,
		Keys:     keys,
		NewKey:   newKey,
		Note:     from.t.Logf,
		Progress: func(storecopy.Progress) {},
	}
	if from.url != "" {
		options.Dialect = sqljournal.Postgres
		options.From = from.url
		options.To = to.url
	}
	return options
}

func rewrite(t *testing.T, options storecopy.RewriteOptions) error {
	_, err := storecopy.Rewrite(t.Context(), options)
	return err
}

var (
	heldArguments = json.RawMessage(`{"to":"<` + marker + `>", "amount": 1.0}`)
	heldWrite     = inventory.LostWriteName("pay", heldArguments)
)

// fillForRewrite is like [fill], but the note of its lost write belongs to a recorded call, as in a real store.
func fillForRewrite(t *testing.T, s sqlStore, suffix string) {
	fill(t, s, suffix)
	check(s.(interface {
		DeleteNote(context.Context, messages.Scope, string) error
	}).DeleteNote(t.Context(), ann, lostWrite))
	check(write(t, s, "paying"+suffix, 0, epoch, markedStart(1), journal.ToolCallStarted{Name: "pay", Arguments: heldArguments}))
	check(s.PutNote(t.Context(), ann, heldWrite, []byte(marker), time.Hour))
	check(s.PutNote(t.Context(), ann, inventory.ClientUnknown.Name("ide", "pay", markedCall+suffix), []byte(marker), time.Hour))
}

// readRewritten returns what [fillForRewrite] has written.
func readRewritten(t *testing.T, s sqlStore, suffix string) string {
	notes := must(s.ListNotes(t.Context(), ann, journal.Note{}, 99))
	notes = slices.DeleteFunc(notes, func(note journal.Note) bool {
		return !strings.HasPrefix(note.Name, inventory.ClientUnknown.Name("ide", ""))
	})
	return fmt.Sprint(readAll(t, s, suffix), string(must(s.Note(t.Context(), ann, heldWrite))), len(notes))
}

// keyedValues returns the stored values that depend on the data key.
func (l *location) keyedValues() (values []string) {
	for _, column := range slices.Concat(sealedColumns, keyedColumns) {
		for _, value := range l.column(column) {
			isSealed := slices.Contains(sealedColumns, column) && value != ""
			// The name of a client's note is no digest of content, and nothing looks it up.
			if isSealed || (strings.Contains(value, "~") && !strings.HasPrefix(value, inventory.ClientUnknown.Name(""))) {
				values = append(values, value[:min(len(value), 60)])
			}
		}
	}
	return values
}

func TestRewrite_ChangesTheDataKeyOrRemovesIt(t *testing.T) {
	eachSystem(t, func(t *testing.T, create func(*testing.T) *location) {
		old, renewed, plain := create(t), create(t), create(t)
		s := old.open(contentKey)
		fillForRewrite(t, s, "1")
		check(write(t, s, "deleted", 0, epoch, start("acme", "other"), completed))
		must(s.DeleteRun(t.Context(), "deleted"))
		want := readRewritten(t, s, "1")

		expectFailure(t, rewrite(t, rewriting(old, renewed, &otherKey)), failure.KindSpecInvalid, "no content key")
		expectFailure(t, rewrite(t, rewriting(old, renewed, &otherKey, otherKey)), failure.KindSpecInvalid, "another content key")
		if err := rewrite(t, rewriting(old, old, &otherKey, contentKey)); err == nil {
			t.Fatal("a store was rewritten into itself")
		}
		check(rewrite(t, rewriting(old, renewed, &otherKey, contentKey)))
		expect(t, "the old content", readRewritten(t, old.open(contentKey), "1") == want, true)
		expect(t, "the new content", readRewritten(t, renewed.open(otherKey), "1") == want, true)
		expect(t, "leaks", renewed.leaks(), map[string]bool{})
		for _, value := range old.keyedValues() {
			if slices.Contains(renewed.keyedValues(), value) {
				t.Errorf("both stores have %q", value)
			}
		}
		_, err := renewed.tryOpen(contentKey)
		expectFailure(t, err, failure.KindSpecInvalid, "another content key")
		_, err = renewed.tryOpen()
		expectFailure(t, err, failure.KindSpecInvalid, "no content key")
		if err := rewrite(t, rewriting(old, renewed, nil, contentKey)); err == nil {
			t.Fatal("a finished target was overwritten")
		}

		check(rewrite(t, rewriting(renewed, plain, nil, otherKey)))
		s = plain.open()
		expect(t, "the plain content", readRewritten(t, s, "1") == want, true)
		expect(t, "the Runs that a search by text finds", len(must(s.Search(t.Context(), journal.Filter{Text: "tell me about"}))), 2)
		expect(t, "the searchable answers", plain.column("run_endings.answer"), []string{marker})
		fill(t, s, "2")
		expect(t, "the row ID after a deleted Run", plain.number(`SELECT id FROM runs WHERE run_id = 'run2'`) > 2, true)
		check(write(t, s, "paying1", 2, epoch, completed))
		erase(t, s, "acme")
		plain.expectEmpty(t)
	})
}

// A store that is being encrypted has plain rows, and may have one document under two names.
func TestRewrite_TakesAStoreThatIsPartlyEncrypted(t *testing.T) {
	eachSystem(t, func(t *testing.T, create func(*testing.T) *location) {
		old := create(t)
		fillForRewrite(t, old.open(), "1")
		s := old.open(contentKey)
		fillForRewrite(t, s, "2")
		for _, key := range []*secret.Text{nil, &otherKey} {
			target := create(t)
			check(rewrite(t, rewriting(old, target, key, contentKey)))
			var keys []secret.Text
			if key != nil {
				keys = append(keys, *key)
				expect(t, "leaks", target.leaks(), map[string]bool{})
			}
			copied := target.open(keys...)
			for _, suffix := range []string{"1", "2"} {
				expect(t, "the content", readRewritten(t, copied, suffix) == readRewritten(t, s, suffix), true)
			}
		}
	})
}

func TestRewrite_NamesDamageAndDropsItOnlyIfAllowed(t *testing.T) {
	eachSystem(t, func(t *testing.T, create func(*testing.T) *location) {
		old, target := create(t), create(t)
		s := old.open(contentKey)
		fillForRewrite(t, s, "1")
		fill(t, s, "2") // its lost write has no record
		must(old.Exec(`UPDATE records SET body = substr(body, 1, 40) WHERE seq = 6 AND run = (SELECT id FROM runs WHERE run_id = 'run2')`))
		must(old.Exec(`UPDATE schedules SET body = substr(body, 1, 20) WHERE id = 'sch2'`))

		options := rewriting(old, target, nil, contentKey)
		err := rewrite(t, options)
		for _, text := range []string{"3 damaged values", "record 6 of the Run run2", "the schedule sch2", "the hold of a write", "--drop-damaged"} {
			expectFailure(t, err, failure.KindSpecInvalid, text)
		}
		options.DropsDamaged = true
		check(rewrite(t, options))
		copied := target.open()
		_, err = copied.Read(t.Context(), "run2", 0)
		if _, isDamaged := errors.AsType[*journal.Contradiction](err); !isDamaged {
			t.Errorf("reading the damaged Run returned %v", err)
		}
		expect(t, "the intact Run", len(must(copied.Read(t.Context(), "run1", 0))), 6)
		expect(t, "the schedules", target.column("schedules.id"), []string{"sch1"})
	})
}

func TestRewrite_LeavesTheRunsOfANewerReleaseAlone(t *testing.T) {
	eachSystem(t, func(t *testing.T, create func(*testing.T) *location) {
		old, target := create(t), create(t)
		fillForRewrite(t, old.open(contentKey), "1")
		must(old.Exec(`UPDATE runs SET format = 999 WHERE run_id = 'run1'`))
		options := rewriting(old, target, &otherKey, contentKey)
		options.DropsDamaged = true
		expectFailure(t, rewrite(t, options), failure.KindSpecInvalid, "a newer version of this program has written 1 Run")
	})
}

func TestRewrite_PublishesOnlyWhatItHasVerified(t *testing.T) {
	eachSystem(t, func(t *testing.T, create func(*testing.T) *location) {
		old, target := create(t), create(t)
		s := old.open(contentKey)
		fillForRewrite(t, s, "1")
		expectUnusable := func() {
			t.Helper()
			if target.url != "" {
				_, err := target.tryOpen(otherKey)
				expectFailure(t, err, failure.KindSpecInvalid, "unfinished copy")
			} else if _, err := os.Stat(target.file); err == nil {
				t.Error("the target exists")
			}
		}
		// at runs a rewrite, and calls change when a phase starts.
		at := func(phase string, change func()) error {
			options := rewriting(old, target, &otherKey, contentKey)
			options.Progress = func(progress storecopy.Progress) {
				if progress.Phase == phase && progress.Done == 0 {
					change()
				}
			}
			return rewrite(t, options)
		}

		if target.url != "" {
			err := at("verifying", func() { must(target.Exec(`UPDATE records SET body = substr(body, 1, 40) WHERE seq = 2`)) })
			expectFailure(t, err, failure.KindInternal, "cannot decrypt 2 damaged values")
			err = at("verifying", func() { must(target.Exec(`DELETE FROM run_labels WHERE label LIKE '~%'`)) })
			expectFailure(t, err, failure.KindInternal, "run_labels differs from the source")
			expectUnusable()
			check(at("copying", func() {
				_, err := old.Exec(`SET lock_timeout = 1; DELETE FROM schedules`)
				if err == nil {
					t.Error("the source accepts a write during the rewrite")
				}
			}))
			_, err = s.Renew(t.Context(), "late", time.Minute)
			expectFailure(t, err, failure.KindInternal, "replaced_by_runtime_rewrite")
			return
		}
		err := at("verifying", func() { check(s.PutNote(t.Context(), ann, inventory.Title.Name("late"), []byte(marker), 0)) })
		expectFailure(t, err, failure.KindBusy, "changed during the copy")
		expectUnusable()
		check(at("", nil))
	})
}
