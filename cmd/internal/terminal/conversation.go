package terminal

import (
	"fmt"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/truncate"
	"github.com/psych-systems/psych-go/internal/base/units"
	"github.com/psych-systems/psych-go/internal/core/memories"
	"github.com/psych-systems/psych-go/journal"
)

// startContext formats a Run's place in its tree or conversation, and what its caller added to the Spec.
func (s *Transcript) startContext(entry journal.RunStarted) (lines []string) {
	add := func(present bool, label, text string) {
		if present {
			lines = append(lines, s.labelled(s.paint.dim, label, text)...)
		}
	}
	if parent := entry.Parent; parent != nil {
		add(true, "parent", fmt.Sprintf("%s, which called this agent as %s", parent.RunID, parent.Agent))
	}
	tools := make([]string, len(entry.ClientTools))
	for i, tool := range entry.ClientTools {
		tools[i] = tool.Name
	}
	add(entry.Delegate != "", "caller", "the delegate "+entry.Delegate)
	add(entry.Queued, "queued", "until "+entry.Follows+" has finished")
	add(entry.Interrupts != "", "cancels", entry.Interrupts)
	add(entry.Imported > 0, "history", units.Plural(entry.Imported, "message")+" imported")
	if entry.Instructions != "" {
		lines = append(lines, s.prose(s.paint.dim, "added", "instructions: "+truncate.Fit(Printable(entry.Instructions), maxReason))...)
	}
	add(len(tools) > 0, "added", "client tools: "+strings.Join(tools, ", "))
	return lines
}

// message formats a message that steers the Run.
func (s *Transcript) message(entry journal.MessageReceived) []string {
	text := truncate.Fit(Printable(entry.Input), maxReason)
	if entry.Delegate != "" {
		text += " (through the delegate " + entry.Delegate + ")"
	}
	return append(s.prose(s.paint.Head, "message", text), s.files(entry.Attachments)...)
}

// joined formats the end of a Run's time in its conversation's queue.
func (s *Transcript) joined(entry journal.HistoryJoined) []string {
	text := "continues " + entry.From
	if entry.From == "" {
		text = "none, because the earlier run was deleted"
	}
	return append(s.labelled(s.paint.dim, "history", text), s.newLabels(entry.Labels)...)
}

// memory reports that the model was shown MEMORY.md, and the labels that came with it.
func (s *Transcript) memory(shown *journal.MemoryShown) []string {
	if shown == nil || memories.IsEmptyNotice(shown.Text) {
		return nil
	}
	text := "MEMORY.md of " + shown.Name
	if shown.Version == "" {
		text += " was deleted"
	}
	return append(s.labelled(s.paint.dim, "memory", text), s.newLabels(shown.Labels)...)
}
