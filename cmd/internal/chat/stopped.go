package chat

import (
	"github.com/psych-systems/psych-go/internal/base/visible"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/narrow"
)

// stoppedWrites finds the writes that were in flight when their Run was cancelled. After Ctrl-C, the terminal shows no more of
// that Run, so its user would otherwise believe that those writes were not made.
type stoppedWrites struct {
	// isWrite has an entry for each call that has started, by its ID.
	isWrite     map[string]bool
	isCancelled bool
}

// observe takes a Run's entries in order. It returns what to tell the user about an entry, or "".
func (w *stoppedWrites) observe(entry journal.Entry) string {
	switch entry := entry.(type) {
	case journal.CancelRequested:
		w.isCancelled = true
	case journal.ToolCallStarted:
		if w.isWrite == nil {
			w.isWrite = map[string]bool{}
		}
		w.isWrite[entry.CallID] = entry.Server != "" && narrow.Class(entry.Class) != narrow.ReadOnly
	case journal.ToolCallFinished:
		if w.isCancelled && w.isWrite[entry.CallID] {
			return describeStopped(entry)
		}
	}
	return ""
}

func describeStopped(write journal.ToolCallFinished) string {
	switch write.Outcome {
	case journal.OutcomeOK:
		return visible.Line(write.Name) + " had been sent, and has finished"
	case journal.OutcomeUnknown:
		return visible.Line(write.Name) + " had been sent; check whether it took effect"
	default:
		return ""
	}
}
