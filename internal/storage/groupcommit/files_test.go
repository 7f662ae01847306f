package groupcommit

import (
	"testing"

	"github.com/psych-systems/psych-go/journal"
)

func TestFileBytes_CountTheMemoryOfADraft(t *testing.T) {
	got := fileBytesOf([]journal.Record{
		{Entry: journal.RunStarted{Draft: true}},
		{Entry: journal.ToolCallFinished{Files: []journal.File{{Path: "/memory/MEMORY.md", Size: 3, Data: []byte("tea")}}}},
	})
	if want := (FileBytes{Counts: true, Written: 3}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
