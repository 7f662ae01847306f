package runlog

import (
	"slices"

	"github.com/psych-systems/psych-go/internal/core/writelist"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// MadeChange reports whether a tool that is not read-only has succeeded so far, in call itself or in the program or the
// sub-agent that it runs.
func MadeChange(call journal.Call) bool {
	succeeded := call.Started != nil && call.Finished != nil && call.Finished.Outcome == journal.OutcomeOK
	if succeeded && !isReadOnly(call.Started) {
		return true
	}
	isOK := func(write model.Write) bool { return write.Outcome == string(journal.OutcomeOK) }
	if child := call.Child.Finished; child != nil && slices.ContainsFunc(child.Calls, isOK) {
		return true
	}
	return slices.ContainsFunc(call.Nested, MadeChange)
}

// MayBeCheck reports whether a finished call may have only read something, as a health check does. That holds if it went
// to a read-only tool, or to a server's tool without annotations. A program or a sub-agent must have attempted no write.
func MayBeCheck(call journal.Call) bool {
	if call.Started == nil {
		return false
	}
	if child := call.Child.Finished; child != nil && len(child.Calls) > 0 {
		return false
	}
	isWrite := func(nested journal.Call) bool { return nested.Started != nil && !MayBeCheck(nested) }
	return (call.Started.Unannotated || isReadOnly(call.Started)) && !slices.ContainsFunc(call.Nested, isWrite)
}

func isReadOnly(started *journal.ToolCallStarted) bool {
	return writelist.IsReadOnly(started.Server, started.Name, started.Class)
}
