package runstore_test

import (
	"slices"
	"testing"

	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
)

func TestWithChildren_KeepsTheAttachmentOfALaterMessage(t *testing.T) {
	started := journal.RunStarted{Scope: messages.Scope{Tenant: "acme"}, SavesFiles: true}
	calling := func(name string) journal.ModelCallFinished {
		return journal.ModelCallFinished{Turn: 1, ToolCalls: []journal.RequestedCall{{CallID: "a", Name: name, Arguments: "{}"}}}
	}
	upload := model.Part{Type: model.PartFile, Name: "notes.md", MediaType: "text/markdown", Data: []byte("mine"), Digest: "user"}
	written := journal.File{Path: "/files/notes.md", Data: []byte("found"), Size: 5, Digest: "child", RunID: "run_a-1"}
	store := memory.New(10)
	storeRun(t, store, "run_a", started,
		journal.MessageReceived{Input: "Use this.", Attachments: []model.Part{upload}},
		journal.TurnStarted{Turn: 1}, calling("helper"),
		journal.ToolCallStarted{CallID: "a", Name: "helper", Child: "run_a-1"})
	storeRun(t, store, "run_a-1", started,
		journal.TurnStarted{Turn: 1}, calling("write_file"),
		journal.ToolCallStarted{CallID: "a", Name: "write_file"},
		journal.ToolCallFinished{CallID: "a", Name: "write_file", Outcome: journal.OutcomeOK, Files: []journal.File{written}},
		runstore.Cancelled)

	parent, err := runstore.Summarize(t.Context(), store, "run_a")
	testfail.On(t, err)
	entries, _, err := runstore.WithChildren(t.Context(), store, &parent.State, journal.Settle(&parent.State, runstore.Cancelled))
	testfail.On(t, err)
	var saved []string
	for _, entry := range entries {
		finished, _ := entry.(journal.ToolCallFinished)
		for _, file := range finished.Files {
			saved = append(saved, file.Path)
		}
	}
	if !slices.Equal(saved, []string{"/files/notes-2.md"}) {
		t.Errorf("the child's file is saved as %q", saved)
	}
}
