package runstore_test

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/journal/storetest"
	"github.com/psych-systems/psych-go/messages"
)

func TestDelete_RunWithDamagedFirstRecord(t *testing.T) {
	ctx, path, ann := t.Context(), filepath.Join(t.TempDir(), "psych.db"), messages.Scope{Tenant: "acme", Principal: "ann"}
	store, err := sqlite.Open(ctx, path)
	testfail.On(t, err)
	defer func() { testfail.Note(t, store.Close()) }()
	log := storetest.Numbered("run", 0, journal.RunStarted{Scope: ann, Spec: "support"}, journal.RunFinished{State: journal.StateCompleted})
	testfail.On(t, store.Append(ctx, "run", 0, log))
	db, err := sql.Open("sqlite", path+"?_pragma=busy_timeout(20000)")
	testfail.On(t, err)
	_, err = db.ExecContext(ctx, `UPDATE records SET body = x'7b' WHERE seq = 1`)
	testfail.On(t, err)
	testfail.On(t, db.Close())

	features := storeext.Resolve(store)
	testfail.On(t, runstore.Delete(ctx, store, features, features.Admin, ann, "run"))
	if left, err := store.Runs(ctx, journal.Query{RunID: "run", Limit: 1}); len(left) > 0 || err != nil {
		t.Errorf("the store has %+v, %v", left, err)
	}
}

// flakyNotes is a custom store with one note. The deletion with the number failAt fails.
type flakyNotes struct {
	*memory.Store
	journal.NoteStore
	deletions, failAt int
	deleted           string
}

func (s *flakyNotes) DeleteNote(_ context.Context, _ messages.Scope, name string) error {
	if s.deletions++; s.deletions == s.failAt {
		return errors.New("the notes are unavailable")
	}
	s.deleted = name
	return nil
}

// An error means that the Run is still there, so that the caller can retry, and success that its title is gone too.
func TestDelete_ResultIsTrueIfTitleCannotBeDeleted(t *testing.T) {
	ctx, ann := t.Context(), messages.Scope{Tenant: "acme", Principal: "ann"}
	for _, failAt := range []int{1, 2} {
		notes, err := sqlite.Open(ctx, filepath.Join(t.TempDir(), "notes.db"))
		testfail.On(t, err)
		t.Cleanup(func() { testfail.Note(t, notes.Close()) })
		store := &flakyNotes{Store: memory.New(0), NoteStore: notes, failAt: failAt}
		log := storetest.Numbered("run", 0, journal.RunStarted{Scope: ann, Spec: "support"}, journal.RunFinished{State: journal.StateCompleted})
		testfail.On(t, store.Append(ctx, "run", 0, log))
		features := storeext.Resolve(store)
		failed := runstore.Delete(ctx, store, features, features.Admin, ann, "run")
		left, err := store.Runs(ctx, journal.Query{})
		if testfail.On(t, err); (failed != nil) != (len(left) > 0) {
			t.Fatalf("Delete returned %v, and %d Runs are left", failed, len(left))
		}
		if failed != nil {
			testfail.On(t, runstore.Delete(ctx, store, features, features.Admin, ann, "run"))
		}
		if store.deleted != inventory.Title.Name("run") {
			t.Errorf("deletion %d failed, and the title is left", failAt)
		}
	}
}

// unreadableStore fails to read records, as during an outage.
type unreadableStore struct{ journal.Store }

func (unreadableStore) Read(context.Context, string, int64) ([]journal.Record, error) {
	return nil, errors.New("the store is unavailable")
}

func TestDelete_AuditNamesApproversAndWrites(t *testing.T) {
	ctx := t.Context()
	ann := messages.Scope{Tenant: "acme", Principal: "ann"}
	entries := []journal.Entry{journal.RunStarted{Scope: ann, Spec: "support"}}
	decide := func(tool string, decision journal.Resumed) {
		decision.Reason = cmp.Or(decision.Reason, journal.ReasonApproval)
		decision.CallID = fmt.Sprint("c", len(entries))
		wait := journal.Suspended{Reason: decision.Reason, CallID: decision.CallID, Name: tool, Arguments: []byte(`{"card":"4242"}`)}
		entries = append(entries, wait, decision)
	}
	for range 60 { // these must not push the refund out of the record
		decide("shop__note", journal.Resumed{Approved: true, By: "ann", ByTenant: "acme"})
	}
	decide("shop__refund", journal.Resumed{Approved: true, By: "cho"})
	decide("shop__close", journal.Resumed{By: "cho"})
	decide("ask_user", journal.Resumed{Reason: journal.ReasonInput, Approved: true, By: "ann"})
	decide("shop__ban", journal.Resumed{Approved: true, By: "backend", ByTenant: "platform", DecidedBy: "dee"})
	call := func(tool, class string, outcome journal.Outcome) {
		id := fmt.Sprint("c", len(entries))
		entries = append(entries, journal.ToolCallStarted{CallID: id, Name: tool, Server: "shop", Class: class, Arguments: []byte(`{"card":"4242"}`)},
			journal.ToolCallFinished{CallID: id, Name: tool, Outcome: outcome, Result: "4242"})
	}
	call("shop__find", "read-only", journal.OutcomeOK)
	call("shop__pay", "write", journal.OutcomeOK)
	call("shop__pay", "write", journal.OutcomeUnknown)
	call("shop__pay", "write", journal.OutcomeOK)
	call("shop__drop", "destructive", journal.OutcomeError)
	entries = append(entries, journal.ToolCallFinished{CallID: "x", Name: "invented", Outcome: journal.OutcomeRefused})
	store, err := sqlite.Open(ctx, filepath.Join(t.TempDir(), "psych.db"))
	testfail.On(t, err)
	defer func() { testfail.Note(t, store.Close()) }()
	log := storetest.Numbered("run", 0, append(entries, journal.RunFinished{State: journal.StateCompleted})...)
	testfail.On(t, store.Append(ctx, "run", 0, log))
	features := storeext.Resolve(store)

	if runstore.Delete(ctx, unreadableStore{store}, features, features.Admin, ann, "run") == nil {
		t.Fatal("the Run was deleted although its approvals could not be read")
	}
	testfail.On(t, runstore.Delete(ctx, store, features, features.Admin, ann, "run"))
	records, err := features.Admin.AuditRecords(ctx, "acme", math.MaxInt64, 10)
	testfail.On(t, err)
	const want = "approved (shop__note by ann 60 times until T; shop__refund by cho at T; shop__ban by dee via platform/backend at T) " +
		"wrote (shop__pay ok 2 times until T; shop__pay unknown at T; shop__drop error at T)"
	if len(records) != 2 {
		t.Fatalf("the audit log has %+v", records)
	}
	for _, record := range records {
		if got := regexp.MustCompile(`\d{4}-[\d:T-]+Z`).ReplaceAllString(record.Detail, "T"); got != want {
			t.Errorf("%s has the detail %q, want %q", record.Action, got, want)
		}
	}
}
