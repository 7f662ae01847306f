package lifecycle

import (
	"context"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/core/totals"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/tenant/registry"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/messages"
)

// neighbours holds a user, and the Scopes that an incomplete comparison would confuse with hers.
var neighbours = []messages.Scope{
	{Tenant: "acme", Principal: "ann"},
	{Tenant: "acme", Principal: "bob"},
	{Tenant: "acme"},
	{Tenant: "globex", Principal: "ann"},
}

// ownedData is a kind of data that each Scope can store one item of.
type ownedData struct {
	write func(messages.Scope) error
	count func(messages.Scope) (int, error)
	erase func(messages.Scope) (int64, error)
}

// checkBystanders gives each neighbour an item, and erases first a user and then her tenant.
func (d ownedData) checkBystanders(t *testing.T) {
	for _, scope := range neighbours {
		testfail.On(t, d.write(scope))
	}
	for _, step := range []struct {
		erased messages.Scope
		want   []int
	}{
		{neighbours[0], []int{0, 1, 1, 1}},
		{messages.Scope{Tenant: "acme"}, []int{0, 0, 0, 1}},
	} {
		_, err := d.erase(step.erased)
		testfail.On(t, err)
		for i, scope := range neighbours {
			if got, err := d.count(scope); err != nil || got != step.want[i] {
				t.Errorf("after the erasure of %s, %s has %d items, want %d: %v", step.erased, scope, got, step.want[i], err)
			}
		}
	}
}

func notesIn(ctx context.Context, store journal.Store) ownedData {
	notes := storeext.Resolve(store).Notes
	return ownedData{
		write: func(scope messages.Scope) error {
			return notes.ReplaceNote(ctx, scope, inventory.Title.Name("run_1"), []byte(`"a title"`), 0)
		},
		count: func(scope messages.Scope) (int, error) {
			found, err := notes.NotesWithPrefix(ctx, scope, inventory.Title.Name(""))
			return len(found), err
		},
		erase: func(scope messages.Scope) (int64, error) { return notes.DeleteNotes(ctx, scope, rowBatch) },
	}
}

func totalsIn(ctx context.Context, store journal.Store) ownedData {
	counter := storeext.InternalOf(store)
	return ownedData{
		write: func(scope messages.Scope) error {
			day := totals.Day(time.Now())
			id := totals.ID{PerUser: true, Principal: scope.Principal, Rule: "r", Period: day.Name}
			charge := totals.Charge{ID: id, Amount: 1, Max: 1, Expiry: day.Expiry()}
			_, err := counter.CountCall(ctx, totals.Call{Scope: scope, Key: scope.String(), At: time.Now(), Charges: []totals.Charge{charge}})
			return err
		},
		count: func(scope messages.Scope) (int, error) {
			found, err := counter.Totals(ctx, scope, totals.ID{}, rowBatch)
			if scope.Principal == "" { // this selects the totals of the tenant's users too
				found = slices.DeleteFunc(found, func(total totals.Total) bool { return total.Principal != "" })
			}
			return len(found), err
		},
		erase: func(scope messages.Scope) (int64, error) {
			return counter.DeleteTotals(ctx, totals.Deletion{Scope: scope, Limit: rowBatch})
		},
	}
}

// feedbackIn needs a store with the Run run_1.
func feedbackIn(ctx context.Context, store journal.Store) ownedData {
	feedback := storeext.Resolve(store).Feedback
	return ownedData{
		write: func(scope messages.Scope) error {
			_, err := feedback.PutFeedback(ctx, journal.Feedback{RunID: "run_1", By: scope, Score: 1, At: epoch})
			return err
		},
		count: func(scope messages.Scope) (int, error) {
			found, err := feedback.RunFeedback(ctx, "run_1")
			return len(slices.DeleteFunc(found, func(one journal.Feedback) bool { return one.By != scope })), err
		},
		erase: func(scope messages.Scope) (int64, error) { return feedback.DeleteFeedbackBy(ctx, scope, rowBatch) },
	}
}

// addDraft stores the Run run_1, which is a draft of the first neighbour.
func addDraft(t *testing.T, store journal.Store) {
	started := journal.RunStarted{Scope: neighbours[0], Draft: true, Spec: "support", Version: "v1", Definition: []byte(`{}`)}
	testfail.On(t, store.Append(t.Context(), "run_1", 0, runstore.Numbered("run_1", 0, epoch, started)))
}

func openSQLite(t *testing.T) journal.Store {
	store, err := sqlite.Open(t.Context(), filepath.Join(t.TempDir(), "psych.db"))
	testfail.On(t, err)
	t.Cleanup(func() { testfail.Note(t, store.Close()) })
	return store
}

func TestIsolation_ErasureSparesBystanders(t *testing.T) {
	test := func(t *testing.T, store journal.Store) {
		addDraft(t, store)
		t.Run("notes", notesIn(t.Context(), store).checkBystanders)
		t.Run("totals", totalsIn(t.Context(), store).checkBystanders)
		t.Run("feedback", feedbackIn(t.Context(), store).checkBystanders)
	}
	t.Run("memory", func(t *testing.T) { test(t, memory.New(0)) })
	t.Run("sqlite", func(t *testing.T) { test(t, openSQLite(t)) })
	t.Run("postgres", func(t *testing.T) {
		store, err := postgres.Open(t.Context(), postgrestest.Start(t).Database())
		testfail.On(t, err)
		defer func() { testfail.Note(t, store.Close()) }()
		test(t, store)
	})
}

// A store would change such a name, so the author's erasure would miss the feedback.
func TestIsolation_FeedbackNeedsAnAuthorThatCanBeStored(t *testing.T) {
	store := memory.New(0)
	addDraft(t, store)
	for _, author := range []messages.Scope{{Principal: "ann"}, {Tenant: "acme\x00", Principal: "ann"}, {Tenant: "acme", Principal: "ann\xff"}} {
		if err := feedbackIn(t.Context(), store).write(author); failure.KindOf(err) != failure.KindInvalidArguments {
			t.Errorf("feedback by %q: got %v, want InvalidArguments", author, err)
		}
	}
}

func TestIsolation_DropTitlesSparesOtherTenants(t *testing.T) {
	ctx := t.Context()
	features := storeext.Resolve(memory.New(0))
	name := inventory.Title.Name("run_deleted")
	for _, scope := range neighbours {
		testfail.On(t, features.Notes.ReplaceNote(ctx, scope, name, []byte(`"a title"`), 0))
	}
	testfail.On(t, features.DropTitles(ctx, "acme"))
	for _, scope := range neighbours {
		if title, err := features.Notes.Note(ctx, scope, name); err != nil || (title == nil) != (scope.Tenant == "acme") {
			t.Errorf("%s has the title %q: %v", scope, title, err)
		}
	}
}

func TestIsolation_ErasureFindsOnlyTheOperatorsOldDrafts(t *testing.T) {
	store := memory.New(0)
	addDraft(t, store)
	features := storeext.Resolve(store)
	replica, err := registry.Load(t.Context(), features, nil, zap.NewNop())
	testfail.On(t, err)
	p := pass{Manager: &Manager{Store: store, Features: features, Registry: replica}}
	for _, operator := range neighbours {
		drafts, err := p.oldDraftsOf(t.Context(), operator, "support")
		if err != nil || (len(drafts) > 0) != (operator == neighbours[0]) {
			t.Errorf("%s has %d drafts: %v", operator, len(drafts), err)
		}
	}
}
