package journal

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/psych-systems/psych-go/narrow"
)

// modelCall returns the call with the given ID that the model requested directly, or nil.
func (s *State) modelCall(id string) *Call {
	for i := range s.Calls {
		if s.Calls[i].CallID == id {
			return &s.Calls[i]
		}
	}
	return nil
}

// programCall looks up a tool call that a program made, given its ID and the ID of the parent call that runs
// the program. It returns the call, which is nil before its first record, and the parent. If the pair is
// invalid, it returns the reason in why. A program's call must start after its parent starts, and finish
// before its parent finishes.
func (s *State) programCall(parent, id string) (call, program *Call, why string) {
	program = s.modelCall(parent)
	switch {
	case program == nil:
		return nil, nil, fmt.Sprintf("parent call %s was not requested", parent)
	case program.Started == nil:
		return nil, nil, fmt.Sprintf("parent call %s has not started", parent)
	case program.Finished != nil:
		return nil, nil, fmt.Sprintf("parent call %s has already finished", parent)
	case s.modelCall(id) != nil:
		return nil, nil, fmt.Sprintf("call %s was requested by the model, not by a program", id)
	}
	return program.nested(id), program, ""
}

// nested returns the call with the given ID that c's program made, or nil.
func (c *Call) nested(id string) *Call {
	for i := range c.Nested {
		if c.Nested[i].CallID == id {
			return &c.Nested[i]
		}
	}
	return nil
}

// Resumable reports whether the program that c runs can be replayed. That requires that none of the program's
// calls is in flight, and that at least one waits for a sub-agent or an approval, or has been decided but not started.
func (c *Call) Resumable() bool {
	waits := false
	for _, call := range c.Nested {
		switch {
		case call.Finished != nil:
		case call.Started != nil && !call.Delegated():
			return false
		default:
			waits = true
		}
	}
	return waits
}

// giveFiles notes the files of a call that starts a program.
func (s *State) giveFiles(entry ToolCallStarted) {
	if s.Started.SavesFiles && entry.Name == narrow.RunCode && entry.Server == "" {
		s.Call(entry.CallID).Files = s.Files
	}
}

// FileLabels returns the labels that c's program has because it can read c.Files.
func (c *Call) FileLabels() (labels []Label) {
	for _, file := range c.Files {
		labels = AddLabels(labels, file.Brings()...)
	}
	return labels
}

// hasOpenNested reports whether c's program has a call without an outcome.
func (c *Call) hasOpenNested() bool {
	return slices.ContainsFunc(c.Nested, func(call Call) bool { return call.Finished == nil })
}

func (s *State) startNested(seq int64, entry ToolCallStarted) string {
	call, program, why := s.programCall(entry.ParentCallID, entry.CallID)
	switch {
	case why != "":
		return why
	case call == nil:
		program.Nested = append(program.Nested, Call{
			CallID:       entry.CallID,
			Name:         entry.Name,
			Arguments:    string(entry.Arguments),
			ParentCallID: entry.ParentCallID,
			AskedSeq:     seq,
			Started:      &entry,
		})
		return ""
	case call.Started != nil:
		return fmt.Sprintf("call %s has already started", entry.CallID)
	case call.Finished != nil:
		return fmt.Sprintf("call %s has already finished", entry.CallID)
	case !call.approved():
		return fmt.Sprintf("call %s is suspended", entry.CallID)
	}
	call.Started = &entry
	call.Approval = call.ownApproval()
	call.Wait = nil
	return ""
}

func (s *State) finishNested(seq int64, entry ToolCallFinished) string {
	call, program, why := s.programCall(entry.ParentCallID, entry.CallID)
	switch {
	case why != "":
		return why
	case call == nil && entry.Outcome == OutcomeRefused:
		program.Nested = append(program.Nested, Call{
			CallID:       entry.CallID,
			Name:         entry.Name,
			ParentCallID: entry.ParentCallID,
			AskedSeq:     seq,
			FinishedSeq:  seq,
			Finished:     &entry,
		})
		return ""
	case call == nil, call.Started == nil && entry.Outcome != OutcomeRefused:
		return fmt.Sprintf("call %s has not started", entry.CallID)
	case call.Finished != nil:
		return fmt.Sprintf("call %s has already finished", entry.CallID)
	}
	call.Finished = &entry
	call.FinishedSeq = seq
	call.Wait = nil
	return ""
}

// suspendNested records that a program's call waits for approval.
func (s *State) suspendNested(seq int64, entry Suspended) string {
	call, program, why := s.programCall(entry.ParentCallID, entry.CallID)
	switch {
	case why != "":
		return why
	case entry.Reason != ReasonApproval:
		return "a program's call can wait only for approval"
	case call == nil:
		program.Nested = append(program.Nested, Call{
			CallID:       entry.CallID,
			Name:         entry.Name,
			Arguments:    string(entry.Arguments),
			ParentCallID: entry.ParentCallID,
			AskedSeq:     cmp.Or(entry.Asked, seq),
		})
		call = &program.Nested[len(program.Nested)-1]
	case call.Started != nil || call.Finished != nil:
		return fmt.Sprintf("call %s has already started", entry.CallID)
	}
	call.wait(seq, entry)
	return ""
}
