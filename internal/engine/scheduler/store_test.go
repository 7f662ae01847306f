package scheduler

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
)

func firstRecord(id, owner string) []journal.Record {
	return []journal.Record{{RunID: id, Seq: 1, Entry: journal.RunStarted{Owner: owner}}}
}

type withoutOwned struct{ journal.Store }

func (withoutOwned) Owned(context.Context, string) ([]journal.Orphan, error) {
	return nil, errors.ErrUnsupported
}

func TestOwned_FallsBackToPagedQueries(t *testing.T) {
	store := memory.New(0)
	for i := range pageSize + 10 {
		id := fmt.Sprint("run", i)
		if err := store.Append(t.Context(), id, 0, firstRecord(id, fmt.Sprint("owner", i%2))); err != nil {
			t.Fatal(err)
		}
	}
	for _, view := range []journal.Store{store, struct{ journal.Store }{store}, withoutOwned{store}} {
		deps := Deps{Store: view, OwnedLister: storeext.Resolve(view).OwnedLister, Owner: "owner0"}
		if runs, err := deps.owned(t.Context()); err != nil || len(runs) != pageSize/2+5 {
			t.Errorf("%T: %d runs, %v", view, len(runs), err)
		}
	}
}

func TestUpdate_ReleasesOnlyOwnRuns(t *testing.T) {
	s := &Scheduler{deps: Deps{Store: memory.New(0), Owner: "me"}}
	for owner, want := range map[string]string{"me": "", "other": "other"} {
		if err := s.deps.Store.Append(t.Context(), owner, 0, firstRecord(owner, owner)); err != nil {
			t.Fatal(err)
		}
		state, _, err := s.update(t.Context(), inspect{id: owner, release: true})
		if err != nil || state.Owner != want || state.Finished != nil {
			t.Errorf("run of %s: %+v, %v", owner, state, err)
		}
	}
}
