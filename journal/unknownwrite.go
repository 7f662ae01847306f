package journal

import (
	"slices"
	"time"

	"github.com/psych-systems/psych-go/model"
)

// [Call.Write] decides whether a call is a write, and what its outcome is. This file turns the unknown ones into
// [State.Unknown], the conversation's account of them. Every Run inherits that account, and the gate, the approver and
// [State.UnknownCalls] all learn of a lost write from here.

// UnknownWrite describes a conversation's calls of one tool that is not read-only, whose outcomes are unknown. The variable
// unknown of conditions lists the tools of the entries that are not cleared.
type UnknownWrite struct {
	// Name is the tool's public name. Server and Tool are as in [ToolCallStarted].
	Name   string `json:"name"`
	Server string `json:"server,omitempty"`
	Tool   string `json:"tool,omitempty"`
	// RunID, CallID and Arguments describe one open call, as in [EarlierCall]. That is normally the newest. In a wait, it
	// is the call that the held call most likely repeats. At orders the entries of a tool, for releases that ignore
	// Calls.
	RunID     string    `json:"run_id,omitempty"`
	CallID    string    `json:"call_id,omitempty"`
	At        time.Time `json:"at,omitzero"`
	Arguments string    `json:"arguments,omitempty"`
	// Cleared reports that approvals have cleared all of the calls.
	Cleared bool `json:"cleared,omitempty"`

	// Calls is the encoded form of [UnknownWrite.EarlierCalls]. It is absent in an entry of 0.7.0.
	Calls JSON `json:"calls,omitempty"`
	// UnlistedOpen and UnlistedCleared count the calls that exceed the limit of Calls.
	UnlistedOpen    int `json:"unlisted_open,omitempty"`
	UnlistedCleared int `json:"unlisted_cleared,omitempty"`
	// ClearedBefore is set once [UnknownWrite.Clear] has applied. Any call before that time counts as cleared.
	ClearedBefore time.Time `json:"cleared_before,omitzero"`
}

// Clear returns an entry that clears all calls of u's tool up to u.At, as an approval did in 0.7.0. For the current rule, see
// [UnknownWrite.Approve].
func (u UnknownWrite) Clear() UnknownWrite {
	return UnknownWrite{Name: u.Name, At: u.At, Cleared: true}
}

// MergeUnknown combines the entries of list and more into one entry for each tool. A call that is cleared in any entry is
// cleared in the result. So the entries of branches and sub-agents can be merged in any order. MergeUnknown does not
// modify list.
func MergeUnknown(list []UnknownWrite, more ...UnknownWrite) []UnknownWrite {
	for _, entry := range more {
		i := indexOfUnknown(list, entry.Name)
		if i < 0 {
			list = append(slices.Clip(list), entry)
		} else if entry != list[i] {
			list = slices.Clone(list)
			list[i] = list[i].merge(entry)
		}
	}
	return list
}

func indexOfUnknown(list []UnknownWrite, name string) int {
	return slices.IndexFunc(list, func(entry UnknownWrite) bool { return entry.Name == name })
}

// UnknownOrInFlight returns [State.Unknown], together with the Run's own writes that have no outcome yet. That is what
// another branch of the conversation must assume. The caller must not modify the result.
func (s *State) UnknownOrInFlight() []UnknownWrite {
	list := s.Unknown
	for _, call := range s.All() {
		if write, isWrite := call.Write(); isWrite && call.Finished == nil {
			list = s.withUnknownCall(list, &call, write, call.StartedAt)
		}
	}
	return list
}

// trackUnknown updates s.Unknown and s.UnknownCalls for a record that has just been applied.
func (s *State) trackUnknown(record Record) {
	switch entry := record.Entry.(type) {
	case RunStarted:
		s.Unknown = entry.Unknown
		s.addUnknownOfHistory()
		s.addUnknownCalls(entry.UnknownCalls...)
	case HistoryJoined:
		s.Unknown = MergeUnknown(s.Unknown, entry.Unknown...)
		s.addUnknownOfHistory()
	case ToolCallStarted:
		if approval := s.Call(entry.CallID).Approval; approval != nil && approval.Unknown != nil {
			s.approveRepeat(*approval.Unknown, entry.Arguments)
		}
	case ToolCallFinished:
		if entry.Outcome != OutcomeUnknown {
			return
		}
		call := s.Call(entry.CallID)
		if write, isWrite := call.Write(); isWrite {
			s.Unknown = s.withUnknownCall(s.Unknown, call, write, record.At)
			s.addUnknownCalls(UnknownCall{RunID: s.RunID, CallID: entry.CallID, Name: entry.Name})
		}
	case Suspended:
		s.addUnknownCalls(entry.UnknownCalls...)
	case ChildFinished:
		s.Unknown = MergeUnknown(s.Unknown, entry.Unknown...)
		if len(entry.Unknown) == 0 { // an older release records only the calls
			s.Unknown = MergeUnknown(s.Unknown, s.unknownOfOldChild(entry)...)
		}
		s.addUnknownCalls(entry.UnknownCalls...)
	}
}

func (s *State) approveRepeat(shown UnknownWrite, arguments []byte) {
	current := UnknownWrite{Name: shown.Name, Server: shown.Server, Tool: shown.Tool, Cleared: true, Calls: "[]"}
	i := indexOfUnknown(s.Unknown, shown.Name)
	if i < 0 { // the wait has shown the calls of a gateway client
		s.Unknown = append(slices.Clip(s.Unknown), current.Approve(shown, arguments))
		return
	}
	s.Unknown = slices.Clone(s.Unknown)
	s.Unknown[i] = s.Unknown[i].Approve(shown, arguments)
}

// withUnknownCall adds a call of the current turn to list. at is the time of the call's latest record.
func (s *State) withUnknownCall(list []UnknownWrite, call *Call, write model.Write, at time.Time) []UnknownWrite {
	entry := UnknownWrite{Name: write.Tool, Server: call.Started.Server, Tool: call.Started.Tool}
	return MergeUnknown(list, entry.WithEarlierCalls([]EarlierCall{{
		RunID:     s.RunID,
		Turn:      s.Turn,
		CallID:    call.CallID,
		At:        afterUnknown(list, write.Tool, at),
		Arguments: write.Arguments,
		InFlight:  call.Finished == nil,
	}}))
}

// afterUnknown returns the time for a new call of a tool, which is normally at. The tool's previous call may come from a node
// whose clock is ahead, so the new one gets a later time in any case.
func afterUnknown(list []UnknownWrite, tool string, at time.Time) time.Time {
	if i := indexOfUnknown(list, tool); i >= 0 && !at.After(list[i].At) {
		return list[i].At.Add(time.Nanosecond)
	}
	return at.UTC()
}

// addUnknownOfHistory adds the tools that s.Unknown lacks although the history lists an unknown outcome. That happens if an
// older release has started a Run of the conversation.
func (s *State) addUnknownOfHistory() {
	var writes []model.Write
	for i := range s.Conversation {
		for _, write := range s.Conversation[i].Writes {
			if write.Outcome == string(OutcomeUnknown) && indexOfUnknown(s.Unknown, write.Tool) < 0 {
				writes = append(writes, write)
			}
		}
	}
	s.Unknown = MergeUnknown(s.Unknown, unknownOfWrites(writes, func(string) time.Time { return time.Time{} })...)
}

func (s *State) unknownOfOldChild(child ChildFinished) []UnknownWrite {
	writes := slices.Clone(child.Calls)
	for i := range writes {
		writes[i].RunID = child.Child
	}
	startedAt := s.Call(child.CallID).StartedAt
	return unknownOfWrites(writes, func(tool string) time.Time { return afterUnknown(s.Unknown, tool, startedAt) })
}

// unknownOfWrites returns an entry for each tool that has an unknown outcome among writes. at returns the time of its calls.
func unknownOfWrites(writes []model.Write, at func(tool string) time.Time) (list []UnknownWrite) {
	calls := map[string][]EarlierCall{}
	for _, write := range writes {
		if write.Outcome != string(OutcomeUnknown) {
			continue
		}
		if calls[write.Tool] == nil {
			list = append(list, UnknownWrite{Name: write.Tool})
		}
		for range min(max(write.Times, 1), maxEarlierCalls) {
			calls[write.Tool] = append(calls[write.Tool], EarlierCall{RunID: write.RunID, At: at(write.Tool), Arguments: write.Arguments})
		}
	}
	for i, entry := range list {
		list[i] = entry.WithEarlierCalls(calls[entry.Name])
	}
	return list
}

func (s *State) addUnknownCalls(calls ...UnknownCall) {
	for _, call := range calls {
		if len(s.UnknownCalls) < maxUnknownCalls && !slices.Contains(s.UnknownCalls, call) {
			s.UnknownCalls = append(s.UnknownCalls, call)
		}
	}
}
