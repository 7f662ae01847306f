package storage_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/core/memories"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/storetest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/secret"
)

func TestEncryptedStore_Contract(t *testing.T) {
	eachSystem(t, func(t *testing.T, create func(*testing.T) *location) {
		open := func(t *testing.T) journal.Store { return create(t).open(contentKey) }
		t.Run("alone", func(t *testing.T) { storetest.Run(t, open) })
		t.Run("extended", func(t *testing.T) { storetest.RunExtended(t, open) })
		t.Run("shared", func(t *testing.T) {
			storetest.RunShared(t, func(t *testing.T) (first, second journal.Store) {
				l := create(t)
				return l.open(contentKey), l.open(contentKey)
			})
		})
		t.Run("converting", func(t *testing.T) {
			storetest.RunExtended(t, func(t *testing.T) journal.Store {
				l := create(t)
				check(l.open().PutNote(t.Context(), ops, "earlier", []byte("1"), 0))
				return l.open(contentKey)
			})
		})
	})
}

func TestEncryptedStore_Scenarios(t *testing.T) {
	eachEncryptedDatabase(t, func(t *testing.T, db *database) {
		for name, scenario := range map[string]func(*testing.T, *database){
			"totals": totals, "expiry keeps conversations": expiryKeepsConversations, "stale writer": staleWriter, "raw result": rawResult,
			"follow-up races with deletion": followUpRacesWithDeletion, "feedback": inEachStore(feedback),
		} {
			t.Run(name, func(t *testing.T) {
				scenario(t, db)
				erase(t, db.b, "acme")
				db.expectEmpty(t)
			})
		}
	})
}

// The columns that can hold text or bytes. docs/guides/encryption.md lists what the readable ones reveal.
var (
	sealedColumns = strings.Fields(`records.body documents.body runs.preview runs.metadata memory_files.labels memory_files.content
		notes.value run_feedback.comment schedules.body webhook_outbox.event`)
	keyedColumns = strings.Fields(`documents.digest run_documents.digest document_links.source document_links.digest run_labels.label
		memory_files.path memory_files.version notes.name`)
	emptyColumns = strings.Fields(`runs.search_text run_endings.answer`)
	// Every table's tenant and principal are readable too.
	readableColumns = strings.Fields(`runs.run_id runs.spec runs.version runs.status runs.reason runs.owner runs.executor runs.waits_for
		runs.kind runs.conversation runs.outcome runs.call_error runs.run_error runs.client records.type owners.owner
		released_documents.digest run_file_bytes.run_id run_file_bytes.source memory_files.name memory_files.run_id
		schedules.id schedules.holds webhook_outbox.id webhook_outbox.webhook webhook_outbox.spec
		admin_resources.kind admin_resources.name admin_resources.data admin_history.kind admin_history.name admin_history.data
		audit.write_id audit.actor_tenant audit.actor_principal audit.action audit.target audit.detail
		skill_holds.version skill_holds.spec skill_holds.document usage_totals.day usage_totals.spec usage_totals.endpoint usage_totals.model
		usage_reservations.run_id usage_reservations.owner user_usage.day rule_totals.rule rule_totals.period counted_calls.digest`)
)

func TestEncryptedStore_DecidesOnEveryColumn(t *testing.T) {
	eachLocation(t, func(t *testing.T, l *location) {
		l.open(contentKey)
		listed := slices.Concat(sealedColumns, keyedColumns, emptyColumns, readableColumns)
		for _, column := range l.textColumns() {
			isScope := strings.HasSuffix(column, ".tenant") || strings.HasSuffix(column, ".principal")
			if !isScope && !slices.Contains(listed, column) {
				t.Errorf("%s is new: seal it in sqljournal and write to it in fill, or list it as readable here and in the guide", column)
			}
		}
	})
}

func TestEncryptedStore_HidesWhatAPlainOneShows(t *testing.T) {
	eachSystem(t, func(t *testing.T, create func(*testing.T) *location) {
		plain, encrypted := create(t), create(t)
		plainStore, encryptedStore := plain.open(), encrypted.open(contentKey)
		fill(t, plainStore, "1")
		fill(t, encryptedStore, "1")
		shown := plain.leaks()
		for _, column := range slices.Concat(sealedColumns, keyedColumns, emptyColumns) {
			if !shown[column] && column != "memory_files.labels" { // a plain store has the path elsewhere
				t.Errorf("the test writes no content to %s", column)
			}
		}
		expect(t, "leaks", encrypted.leaks(), map[string]bool{})
		expect(t, "content", readAll(t, encrypted.open(contentKey), "1") == readAll(t, plainStore, "1"), true)
		expect(t, "state", encryptionOf(encryptedStore), storeext.Encryption{On: true})
		expect(t, "the platform's notes", len(must(encryptedStore.ListNotes(t.Context(), messages.Scope{}, journal.Note{}, 9))), 0)

		ctx := storeext.WithAbsentNotes(t.Context(), []journal.Note{{Scope: ann, Name: lostWrite}})
		err := encryptedStore.Append(ctx, "repeat", 0, storetest.Numbered("repeat", 0, markedStart(0)))
		expect(t, "whether a lost write is found", errors.Is(err, storeext.ErrNoteExists), true)

		_, runsErr := encryptedStore.Search(t.Context(), journal.Filter{Text: marker})
		_, conversationsErr := encryptedStore.Conversations(t.Context(), journal.Filter{Text: marker, Metadata: member})
		for _, err := range []error{runsErr, conversationsErr} {
			expectFailure(t, err, failure.KindInvalidArguments, "cannot search by text")
		}
	})
}

func expectFailure(t *testing.T, err error, kind failure.Kind, text string) {
	t.Helper()
	if err == nil || failure.KindOf(err) != kind || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want a failure of the kind %s with %q", err, kind, text)
	}
}

func TestEncryptedStore_OpensOnlyWithItsKey(t *testing.T) {
	eachLocation(t, func(t *testing.T, l *location) {
		_, err := l.tryOpen(secret.NewText("short"))
		expectFailure(t, err, failure.KindSpecInvalid, "at least 16 bytes")
		keyless := l.open()
		must(keyless.Renew(t.Context(), "owner", time.Minute))
		stop := make(chan struct{})
		var renewing sync.WaitGroup
		renewing.Go(func() {
			for {
				select {
				case <-stop:
					return
				case <-time.After(20 * time.Millisecond):
					must(keyless.Renew(t.Context(), "owner", time.Minute))
				}
			}
		})
		_, err = l.tryOpen(contentKey)
		close(stop)
		renewing.Wait()
		expectFailure(t, err, failure.KindBusy, "stop every process")
		check(keyless.Leave(t.Context(), "owner"))

		fill(t, l.open(contentKey), "1")
		want := readAll(t, l.open(contentKey), "1")
		for what, err := range map[string]error{
			"a Run":      write(t, keyless, "late", 0, epoch, markedStart(0)),
			"a note":     keyless.PutNote(t.Context(), ann, "late", []byte(marker), 0),
			"memory":     keyless.ChangeMemory(t.Context(), journal.MemoryChange{MemoryFile: markedMemory}),
			"a schedule": keyless.PutSchedule(t.Context(), journal.StoredSchedule{ID: "sch1", Scope: ann, Revision: 2, Body: []byte(marker)}),
		} {
			if err == nil {
				t.Errorf("a store that was opened earlier without the key has written %s", what)
			}
		}
		_, err = keyless.Deliveries(t.Context(), ann, "", 9) // an event that looked damaged would be dropped
		expectFailure(t, err, failure.KindSpecInvalid, "no content key")
		_, err = l.tryOpen()
		expectFailure(t, err, failure.KindSpecInvalid, "no content key")
		_, err = l.tryOpen(otherKey)
		expectFailure(t, err, failure.KindSpecInvalid, "another content key")

		before := l.open(contentKey)
		rotating := l.open(otherKey, contentKey)
		expect(t, "state", encryptionOf(rotating), storeext.Encryption{On: true, FormerKey: true})
		expect(t, "converted rows", must(rotating.Rekey(t.Context())), 0)
		expect(t, "content with the new key", readAll(t, l.open(otherKey), "1") == want, true)
		expect(t, "content in a process from before", readAll(t, before, "1") == want, true)
		_, err = l.tryOpen(contentKey)
		expectFailure(t, err, failure.KindSpecInvalid, "another content key")

		must(l.Exec(`DELETE FROM notes WHERE tenant = ''`))
		_, err = l.tryOpen(otherKey)
		expectFailure(t, err, failure.KindSpecInvalid, "has lost the row")
	})
}

func TestEncryptedStore_OpensConcurrentlyWithOneDataKey(t *testing.T) {
	eachLocation(t, func(t *testing.T, l *location) {
		l.open()
		var opening sync.WaitGroup
		for i := range 4 {
			opening.Go(func() { fill(t, l.open(contentKey), fmt.Sprint(i)) })
		}
		opening.Wait()
		reader := l.open(contentKey)
		for i := range 4 {
			expect(t, "whether the content is readable", strings.Contains(readAll(t, reader, fmt.Sprint(i)), marker), true)
		}
	})
}

func TestEncryptedStore_RejectsValuesFromOtherPlaces(t *testing.T) {
	eachLocation(t, func(t *testing.T, l *location) {
		ctx := t.Context()
		s := l.open(contentKey)
		fill(t, s, "1")
		fill(t, s, "2")
		fails := func(_ any, err error) bool { return err != nil }
		// A text that is only displayed is replaced by a notice instead.
		isMarked := func(value any, err error) bool {
			check(err)
			return strings.Count(fmt.Sprintf("%s", value), "[damaged: ") == 1
		}
		listsBoth := func() bool {
			runs := must(s.Search(ctx, journal.Filter{}))
			conversations := must(s.Conversations(ctx, journal.Filter{}))
			expect(t, "the number of listed Runs", len(runs), 2)
			expect(t, "the number of listed conversations", len(conversations), 2)
			return isMarked(runs, nil) && isMarked(conversations, nil)
		}
		second := markedMemory.MemoryKey
		second.Name += "2"
		const ofFirst, ofSecond = `run = (SELECT id FROM runs WHERE run_id = 'run1')`, `run = (SELECT id FROM runs WHERE run_id = 'run2')`
		for _, move := range []struct {
			table, column, from, to string
			fails                   func() bool
		}{
			{"records", "body", ofFirst + ` AND seq = 6`, ofSecond + ` AND seq = 6`, func() bool { return fails(s.Read(ctx, "run2", 0)) }},
			{"records", "body", ofFirst + ` AND seq = 4`, ofFirst + ` AND seq = 6`, func() bool { return fails(s.Read(ctx, "run1", 5)) }},
			{"run_feedback", "comment", ofFirst, ofSecond, func() bool { return isMarked(s.RunFeedback(ctx, "run2")) }},
			{"runs", "preview", `run_id = 'run1'`, `run_id = 'run2'`, listsBoth},
			{"memory_files", "content", `name = 'crm1'`, `name = 'crm2'`, func() bool { return fails(s.MemoryFile(ctx, second)) }},
			{"notes", "value", `name = 'titles/run1'`, `name = 'titles/run2'`, func() bool { return isMarked(s.Note(ctx, ann, "titles/run2")) }},
			{"schedules", "body", `id = 'sch1'`, `id = 'sch2'`, func() bool {
				stored := must(s.Schedule(ctx, "sch2"))
				return stored.Damaged && stored.Body == nil
			}},
			{"documents", "body", `digest LIKE 'result-%'`, `digest LIKE 'part-%'`, func() bool {
				return fails(s.ReadDocument(ctx, markedStart(0).Attachments[0].Digest))
			}},
		} {
			expect(t, "whether "+move.table+" is unreadable at first", move.fails(), false)
			must(l.Exec(fmt.Sprintf(`UPDATE %s SET %s = (SELECT %[2]s FROM %[1]s WHERE %[3]s) WHERE %s`, move.table, move.column, move.from, move.to)))
			expect(t, "whether "+move.table+" is unreadable", move.fails(), true)
		}
		erase(t, s, "acme")
		l.expectEmpty(t)
	})
}

func TestRekey_ConvertsEveryColumn(t *testing.T) {
	eachLocation(t, func(t *testing.T, l *location) {
		ctx := t.Context()
		plain := l.open()
		fill(t, plain, "1")
		want := readAll(t, plain, "1")
		check(plain.Close())
		s := l.open(contentKey)
		other := l.open(contentKey)
		expect(t, "state", encryptionOf(s), storeext.Encryption{On: true, Converting: true})
		expect(t, "content before", readAll(t, s, "1") == want, true)
		agreed := must(storeext.InternalOf(s).AgreeOnNote(ctx, ann, inventory.Title.Name("run1"), []byte("other"), 0))
		expect(t, "a plain note", string(agreed), marker)
		twin := markedMemory
		twin.Name += "1"
		expect(t, "whether a plain file conflicts", memories.IsConflict(s.ChangeMemory(ctx, journal.MemoryChange{MemoryFile: twin})), true)

		expect(t, "whether rows were converted", must(s.Rekey(ctx)) > 10, true)
		expect(t, "leaks", l.leaks(), map[string]bool{})
		expect(t, "content afterwards", readAll(t, l.open(contentKey), "1") == want, true)
		expect(t, "rows converted again", must(s.Rekey(ctx)), 0)

		// Someone who can write to the database can also remove its triggers.
		drop := `DROP TRIGGER sealed_records_update`
		if l.url != "" {
			drop += ` ON records`
		}
		must(l.Exec(drop))
		must(l.Exec(`UPDATE records SET body = $1 WHERE seq = 6`, []byte(`{"state":"completed","text":"forged"}`)))
		rejects := func(reader sqlStore) bool {
			_, err := reader.Read(ctx, "run1", 0)
			_, isRejected := errors.AsType[*journal.Contradiction](err)
			return isRejected
		}
		if !rejects(s) || !rejects(l.open(contentKey)) {
			t.Fatal("a plain record is accepted")
		}
		for deadline := time.Now().Add(testenv.HangTimeout); !rejects(other); time.Sleep(10 * time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatal("a process that was serving accepts a plain record")
			}
		}
		erase(t, s, "acme")
		l.expectEmpty(t)
	})
}

// A follow-up's history may refer to a file that it does not supply again. That file must outlive its first Run, although
// it is still stored under its plain digest.
func TestRekey_KeepsPlainDocumentsThatNewRunsNeed(t *testing.T) {
	eachLocation(t, func(t *testing.T, l *location) {
		fill(t, l.open(), "1")
		s := l.open(contentKey)
		followUp := start("acme", "crm")
		file := markedStart(0).Attachments[0]
		followUp.History = []model.Message{{Role: model.RoleUser, Parts: []model.Part{{Type: file.Type, Digest: file.Digest, StoredBytes: len(file.Data)}}}}
		check(write(t, s, "next", 0, epoch, followUp, completed))
		must(s.DeleteRun(t.Context(), "run1"))
		for range 2 {
			expect(t, "the file", must(s.Read(t.Context(), "next", 0))[0].Entry.(journal.RunStarted).History[0].Parts[0].Data, file.Data)
			must(s.Rekey(t.Context()))
		}
		erase(t, s, "acme")
		l.expectEmpty(t)
	})
}

func TestRekey_LosesNothingWhileOthersReadWriteAndDelete(t *testing.T) {
	eachLocation(t, func(t *testing.T, l *location) {
		const (
			sharing = 1100 // more references to one document than a transaction moves
			workers = 4
		)
		ctx := t.Context()
		plain := l.open()
		var filling sync.WaitGroup
		for i := range sharing {
			filling.Go(func() { check(write(t, plain, fmt.Sprint("old", i), 0, epoch, markedStart(i%20), completed)) })
		}
		filling.Wait()
		for worker := range workers {
			fill(t, plain, fmt.Sprint(worker))
		}
		check(plain.Close())

		serving := l.open(contentKey)
		done := make(chan struct{})
		var working sync.WaitGroup
		for worker := range workers {
			working.Go(func() {
				key := markedMemory.MemoryKey
				key.Name += fmt.Sprint(worker)
				version := markedMemory.Version
				for i := worker; i < sharing/20; i += workers {
					id := fmt.Sprint("new", i)
					check(write(t, serving, id, 0, epoch, markedStart(i%30), completed))
					must(serving.DeleteRun(ctx, fmt.Sprint("old", i)))
					for id, messages := range map[string]int{id: i % 30, fmt.Sprint("old", sharing-1-i): (sharing - 1 - i) % 20} {
						expect(t, id, must(serving.Read(ctx, id, 0))[0].Entry.(journal.RunStarted).History, markedStart(messages).History)
					}
					file := memories.NewFile(key, fmt.Append(nil, marker, i), nil, "", epoch)
					check(serving.ChangeMemory(ctx, journal.MemoryChange{MemoryFile: file, Replaces: version}))
					version = file.Version
					select {
					case <-done:
					case <-time.After(200 * time.Millisecond):
					}
				}
			})
		}
		_, err := l.open(contentKey).Rekey(ctx)
		close(done)
		working.Wait()
		check(err)

		after := l.open(contentKey)
		found := must(after.Search(ctx, journal.Filter{Query: journal.Query{Limit: 2 * sharing}, Metadata: member}))
		expect(t, "Runs", len(found), sharing+workers)
		for i := sharing / 20; i < sharing; i += 7 {
			expect(t, "a converted Run", must(after.Read(ctx, fmt.Sprint("old", i), 0))[0].Entry.(journal.RunStarted).History, markedStart(i%20).History)
		}
		expect(t, "references to the file", l.number(`SELECT count(*) FROM run_documents WHERE digest LIKE 'part-~%'`), sharing+workers)
		expect(t, "memory files", l.number(`SELECT count(*) FROM memory_files`), workers)
		expect(t, "leaks", l.leaks(), map[string]bool{})
		erase(t, after, "acme")
		l.expectEmpty(t)
	})
}

func TestEncryptedStore_TellsLoginsFromOtherWaits(t *testing.T) {
	eachLocation(t, func(t *testing.T, l *location) {
		s := l.open(contentKey)
		login := journal.Suspended{Reason: journal.ReasonAuthorization}
		largeLogin := journal.Suspended{Reason: journal.ReasonAuthorization, Name: strings.Repeat("x", 100_000)}
		check(write(t, s, "logins", 0, epoch, markedStart(0), login, login, largeLogin))
		check(write(t, s, "mixed", 0, epoch, markedStart(0), login, journal.Suspended{Reason: journal.ReasonApproval}))
		suspended := journal.Filter{Query: journal.Query{Status: journal.StatusSuspended}}
		var ids []string
		for _, run := range must(storeext.InternalOf(s).SearchWithOwnLogins(t.Context(), suspended, ops)) {
			ids = append(ids, run.RunID)
		}
		expect(t, "the Runs that wait for an approver", ids, []string{"mixed"})
	})
}
