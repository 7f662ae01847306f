package draftmemory

import (
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/messages"
)

// The ID of a deleted Run can be used again, so the Run that another one follows may now have a different owner.
func TestIsolation_DraftInheritsOnlyItsOwnersMemory(t *testing.T) {
	store := memory.New(0)
	records := runstore.Numbered("run_1", 0, time.Now(),
		journal.RunStarted{Scope: messages.Scope{Tenant: "acme", Principal: "ann"}, Draft: true, Definition: []byte(`{"name":"support","model":"m"}`)},
		journal.ToolCallFinished{Files: []journal.File{{Path: filename.Memory + "notes.md"}}})
	testfail.On(t, store.Append(t.Context(), "run_1", 0, records))
	for scope, want := range map[messages.Scope]bool{
		{Tenant: "acme", Principal: "ann"}:   true,
		{Tenant: "acme", Principal: "bob"}:   false,
		{Tenant: "acme"}:                     false,
		{Tenant: "globex", Principal: "ann"}: false,
	} {
		draft := New(store, "run_2", &journal.RunStarted{Scope: scope, Draft: true, Follows: "run_1"})
		if files, err := draft.inherit(t.Context()); err != nil || (len(files) > 0) != want {
			t.Errorf("%s inherits %v: %v", scope, files, err)
		}
	}
}
