package terminal

import (
	"fmt"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/base/truncate"
	"github.com/psych-systems/psych-go/journal"
)

// isRoutine reports whether a Run waits for other Runs, and not for the end of an outage.
func isRoutine(wait journal.RetryScheduled) bool {
	return wait.Dependency == journal.DependencyAgent || wait.Dependency == journal.DependencyConversation
}

// delegation formats the start of a call of a sub-agent. It returns nil for other calls.
func (s *Transcript) delegation(entry journal.ToolCallStarted) []string {
	if entry.Child == "" {
		return nil
	}
	s.agents[entry.CallID] = entry.Name
	task := truncate.Fit(Printable(gjson.GetBytes(entry.Arguments, "task").Str), maxReason)
	return s.prose(s.paint.Head, "agent", entry.Name+" starts: "+task)
}

// childEnd formats what a sub-agent used and changed. The result of its call follows as a separate record.
func (s *Transcript) childEnd(entry journal.ChildFinished) []string {
	s.usage = s.usage.Add(entry.Usage)
	lines := s.labelled(s.paint.Head, "agent", fmt.Sprintf("%s %s as %s%s", s.agents[entry.CallID], entry.State, entry.Child, usageSuffix(entry.Usage)))
	for _, write := range entry.Writes {
		lines = append(lines, indent+truncate.Fit("called "+escaped(write), s.textWidth()))
	}
	return append(lines, s.newLabels(entry.Labels)...)
}
