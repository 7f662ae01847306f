package journal

import (
	"slices"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/writelist"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/narrow"
)

// writesOf returns the [model.Message.Writes] of the result of a call that the model made.
func (s *State) writesOf(call Call) []model.Write {
	if s.Started.Client != "" { // no model reads the result of a gateway call
		return nil
	}
	writes := call.allWrites()
	for i := range writes {
		writes[i].RunID = s.RunID
		writes[i].Unreported = writes[i].Via != "" && call.isStoppedProgram()
	}
	return writelist.Fit(writes, writelist.MaxBytes)
}

// isStoppedProgram reports whether a finished call ran a program that returned no result of its own, as after a cancellation,
// a crash or a failure of the sandbox.
func (c *Call) isStoppedProgram() bool {
	failedItself := c.Finished.Error != nil && c.Finished.Error.Kind == failure.KindProgramError
	return len(c.Nested) > 0 && c.Finished.Outcome != OutcomeOK && !failedItself
}

// Write describes the call if it was sent to a tool that is not read-only. Until it finishes, its outcome is unknown.
// The result has no RunID.
func (c *Call) Write() (model.Write, bool) {
	outcome := OutcomeUnknown
	if c.Finished != nil {
		outcome = c.Finished.Outcome
	}
	if c.Started == nil || outcome == OutcomeRefused || (outcome == OutcomeError && c.failedBeforeSending()) {
		return model.Write{}, false
	}
	class := c.Started.Class
	if c.Started.Child != "" && c.Finished != nil && outcome == OutcomeUnknown {
		class = string(narrow.Write) // the sub-agent's Run is lost, so its task stands for its calls
	}
	write, ok := writelist.Of(c.Started.Server, c.Started.Name, class, c.Started.Arguments)
	write.Outcome = string(outcome)
	return write, ok
}

// failedBeforeSending reports whether the error of a started call shows that it never reached its tool. A call that loses
// its connection after it was sent has an unknown outcome instead. An outline has no error, so it reports false.
func (c *Call) failedBeforeSending() bool {
	if c.Finished.Unsent || c.Finished.Result == unsentResult {
		return true
	}
	// A host tool may fail with any kind of error, and the polls of a task come after the call.
	if c.Started.Server == "" || c.Task != nil || c.Finished.Error == nil {
		return false
	}
	kinds := []failure.Kind{failure.KindMcpServerUnreachable, failure.KindCredentialNotFound}
	return slices.Contains(kinds, c.Finished.Error.Kind)
}

// allWrites returns the writes of a finished call: its own, and those of its program or its sub-agent.
func (c *Call) allWrites() (writes []model.Write) {
	if write, ok := c.Write(); ok {
		writes = append(writes, write)
	}
	own := len(writes)
	if child := c.Child.Finished; child != nil {
		writes = append(writes, child.Calls...)
	}
	for i := range c.Nested {
		writes = append(writes, c.Nested[i].allWrites()...)
	}
	for i := own; i < len(writes); i++ {
		writes[i].Via = c.Started.Name
	}
	return writes
}

// addBranches applies what a Run has learned about the conversation's other branches. Their writes go on the last message,
// which is where this branch starts, so a follow-up inherits them with the history.
func (s *State) addBranches(branches Branches) {
	s.OpenBranches = branches.OpenBranches
	s.SeenRuns = branches.SeenRuns
	if len(branches.BranchWrites) == 0 || len(s.Conversation) == 0 {
		return
	}
	s.Conversation = slices.Clone(s.Conversation) // it may be the record's history
	last := &s.Conversation[len(s.Conversation)-1]
	last.Writes = slices.Concat(last.Writes, branches.BranchWrites)
}

// Branches is what a Run learns about the Runs of its conversation that it does not continue, such as one whose response
// the user has regenerated.
type Branches struct {
	// BranchWrites holds their writes, except those that the history already has. A sub-agent whose parent ended before
	// it counts as such a Run.
	BranchWrites []model.Write `json:"branch_writes,omitempty"`
	// OpenBranches holds the IDs of those that had not finished. The next Run reads them again.
	OpenBranches []string `json:"open_branches,omitempty"`
	// SeenRuns identifies the conversation's newest Runs at the time, by the ends of their IDs, newest first. From it, the next
	// Run finds one that was admitted simultaneously with this one. It is absent in Runs of older releases.
	SeenRuns []string `json:"seen_runs,omitempty"`
}
