package run

import (
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/modeltext"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/narrow"
	"github.com/psych-systems/psych-go/spec"
)

// A Run without a durable store cannot wait for an approval, so it refuses a call that needs one. If the model then went on
// to its answer, the Run would complete, and its caller would assume that the write was made. So the Run fails as soon as the
// turn's other calls have finished.

// missingStoreError returns the error with which the Run fails after such a turn, or nil. A gateway client reads the refusal
// itself, so its Run does not fail.
func (m *machine) missingStoreError() error {
	if m.rules.durable || m.hasClient() || !m.hasFinishedTurn() {
		return nil
	}
	for _, call := range m.log.All() {
		switch {
		case m.isUnapprovedWrite(call):
			return newMissingStoreError(call.Finished.Name+" was not called, because it requires approval", call.Finished.Rule)
		case hasUnapprovedChild(call):
			return newMissingStoreError("the agent "+call.Finished.Name+" did not make a call, because it requires approval", "")
		}
	}
	return nil
}

// newMissingStoreError returns the error for a call that the given rule has held. rule is "" if that is not known.
func newMissingStoreError(what, rule string) error {
	remedy := `; set Options.Store, or "store: sqlite:psych.db" in the configuration`
	switch rule {
	case gate.BySelectors: // a rule that allows a call overrides no other check
		remedy += ", or allow the call with a rule"
	case gate.AfterUnknown:
		remedy += ", or define your own rule named " + gate.AfterUnknown
	}
	return modeltext.Failure(failure.KindApprovalDenied, what+", and a run without a store cannot wait for that", remedy, nil)
}

// isUnapprovedWrite reports whether a write was refused, although a durable Run would have waited for its approval.
func (m *machine) isUnapprovedWrite(call journal.Call) bool {
	finished := call.Finished
	if finished == nil || finished.Outcome != journal.OutcomeRefused || finished.Verdict != journal.VerdictAsk {
		return false
	}
	if narrow.Class(finished.Class) == narrow.ReadOnly {
		return false
	}
	if finished.Error.Kind == failure.KindApprovalRequiredInProgram {
		return m.spec.CodeExecution.Approvals == spec.ApprovalsSuspend
	}
	return finished.Error.Kind == failure.KindApprovalDenied
}

// hasUnapprovedChild reports whether a call started a sub-agent, which then failed with its own missingStoreError.
func hasUnapprovedChild(call journal.Call) bool {
	if call.Child.Finished == nil || call.Finished == nil || call.Finished.Error == nil {
		return false
	}
	return call.Finished.Error.Kind == failure.KindApprovalDenied
}
