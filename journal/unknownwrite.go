package journal

import (
	"slices"
	"time"
)

// UnknownWrite describes a conversation's latest call of one tool that is not read-only, and whose outcome is unknown.
// The variable unknown of conditions lists the tools of those that are not cleared.
type UnknownWrite struct {
	// Name is the tool's public name. Server and Tool are as in [ToolCallStarted].
	Name   string `json:"name"`
	Server string `json:"server,omitempty"`
	Tool   string `json:"tool,omitempty"`
	// RunID and CallID identify the call, and At is when its outcome was recorded. An entry that was taken from
	// [model.Message.Writes] has neither CallID nor At.
	RunID  string    `json:"run_id,omitempty"`
	CallID string    `json:"call_id,omitempty"`
	At     time.Time `json:"at,omitzero"`
	// Arguments is as in [model.Write]. It is absent if the call's Run was deleted.
	Arguments string `json:"arguments,omitempty"`
	// Cleared reports that an approver has seen this call, and approved a later one of its tool.
	Cleared bool `json:"cleared,omitempty"`
}

// Clear returns the entry that replaces u once a later call of its tool has been approved.
func (u UnknownWrite) Clear() UnknownWrite {
	return UnknownWrite{Name: u.Name, At: u.At, Cleared: true}
}

// MergeUnknown returns a list with the newest entry of each tool in list and more. Of two entries for the same call, the
// cleared one is newer. The order of merging therefore does not matter, and branches and sub-agents can be merged in any.
// MergeUnknown does not modify list.
func MergeUnknown(list []UnknownWrite, more ...UnknownWrite) []UnknownWrite {
	for _, entry := range more {
		i := indexOfUnknown(list, entry.Name)
		switch {
		case i < 0:
			list = append(slices.Clip(list), entry)
		case entry.At.After(list[i].At), entry.At.Equal(list[i].At) && entry.Cleared:
			list = slices.Clone(list)
			list[i] = entry
		}
	}
	return list
}

func indexOfUnknown(list []UnknownWrite, name string) int {
	return slices.IndexFunc(list, func(entry UnknownWrite) bool { return entry.Name == name })
}

// UnknownWrites returns [State.Unknown], and an entry for each other tool that has an unknown outcome among the writes of
// the conversation. Those come from Runs of older releases, and from branches whose calls were still in flight. The caller
// must not modify the result.
func (s *State) UnknownWrites() []UnknownWrite {
	list := s.Unknown
	for i := len(s.Conversation) - 1; i >= 0; i-- {
		for _, write := range slices.Backward(s.Conversation[i].Writes) {
			if write.Outcome == string(OutcomeUnknown) && indexOfUnknown(list, write.Tool) < 0 {
				list = append(slices.Clip(list), UnknownWrite{Name: write.Tool, RunID: write.RunID, Arguments: write.Arguments})
			}
		}
	}
	return list
}

// trackUnknown updates s.Unknown for a record that has just been applied.
func (s *State) trackUnknown(record Record) {
	switch entry := record.Entry.(type) {
	case RunStarted:
		s.Unknown = entry.Unknown
	case HistoryJoined:
		s.Unknown = MergeUnknown(s.Unknown, entry.Unknown...)
	case ToolCallStarted:
		if approval := s.Call(entry.CallID).Approval; approval != nil && approval.Unknown != nil {
			s.Unknown = MergeUnknown(s.Unknown, approval.Unknown.Clear())
		}
	case ToolCallFinished:
		if entry.Outcome != OutcomeUnknown {
			return
		}
		call := s.Call(entry.CallID)
		if write, isWrite := call.Write(); isWrite {
			s.addUnknown(UnknownWrite{
				Name:      write.Tool,
				Server:    call.Started.Server,
				Tool:      call.Started.Tool,
				RunID:     s.RunID,
				CallID:    call.CallID,
				Arguments: write.Arguments,
			}, record.At)
		}
	case ChildFinished:
		s.mergeChildUnknown(entry)
	}
}

// addUnknown adds an outcome that was recorded at the given time. The tool's previous entry may come from a node whose
// clock is ahead, so the new one gets a later time in any case.
func (s *State) addUnknown(entry UnknownWrite, at time.Time) {
	entry.At = at.UTC()
	if i := indexOfUnknown(s.Unknown, entry.Name); i >= 0 && !entry.At.After(s.Unknown[i].At) {
		entry.At = s.Unknown[i].At.Add(time.Nanosecond)
	}
	s.Unknown = MergeUnknown(s.Unknown, entry)
}

func (s *State) mergeChildUnknown(child ChildFinished) {
	s.Unknown = MergeUnknown(s.Unknown, child.Unknown...)
	if len(child.Unknown) > 0 {
		return
	}
	for _, write := range child.Calls { // an older release records only these
		if write.Outcome == string(OutcomeUnknown) {
			s.addUnknown(UnknownWrite{Name: write.Tool, RunID: child.Child, Arguments: write.Arguments}, s.Call(child.CallID).StartedAt)
		}
	}
}
