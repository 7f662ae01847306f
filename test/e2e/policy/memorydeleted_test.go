package policy_test

import (
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
)

func TestMemory_DeletionIsAnnouncedOnce(t *testing.T) {
	n := startRemembering(t, harness.NewStore(t))
	agent := remembering(t, "support", "")
	n.remember("support", "MEMORY.md", "Likes tea.")
	last := n.run(agent, "hi")
	// followUp returns the user messages that the model received.
	followUp := func(input string) string {
		last = n.run(agent, input, psych.Following(last))
		return only[journal.RunFinished](n, last).Text
	}
	file := n.remembered("support", "MEMORY.md")
	check(t, openMemory(n).ChangeMemory(t.Context(), journal.MemoryChange{MemoryFile: journal.MemoryFile{MemoryKey: file.MemoryKey}, Replaces: file.Version}))

	const notice = "[This file has been deleted. Do not rely on what it contained earlier.]"
	if got := followUp("second"); !strings.HasSuffix(got, notice+"\nsecond") {
		t.Errorf("after the deletion, the model read %q", got)
	}
	if got := followUp("third"); strings.Count(got, notice) != 1 {
		t.Errorf("in the next Run, the model read %q", got)
	}
	if got := n.textOf(agent, "new"); !strings.HasSuffix(got, "[Memory is empty.]\nnew") || strings.Contains(got, notice) {
		t.Errorf("in a new conversation, the model read %q", got)
	}
	n.remember("support", "MEMORY.md", "Likes tea.")
	if got := followUp("fourth"); !strings.HasSuffix(got, "Likes tea.\n</memory>\n[This file has changed. This version replaces the one earlier in this conversation.]\nfourth") {
		t.Errorf("after the file was restored, the model read %q", got)
	}
}
