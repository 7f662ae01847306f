package simulation

import (
	"strings"

	"github.com/psych-systems/psych-go/journal"
)

const unapprovedRepeat invariant = "a lost write was repeated without an approval"

// startedWrite is a write whose start is stored.
type startedWrite struct {
	*scriptedCall

	// name is the tool's public name.
	name, runID string
	turn        int
}

// checkRepeat checks the stored start of a call. A model may reword its repeat, so each call of a tool counts as one if an
// earlier turn of its Run has lost a write of that tool. Once a call of the tool has been approved under the same root, the
// others may follow. The caller holds the lock.
func (d *deployment) checkRepeat(h *history, call *scriptedCall, started journal.ToolCallStarted) {
	if call.tool == toolRead {
		return
	}
	root, _, _ := strings.Cut(h.RunID, "-")
	tree := d.histories[root]
	tree.writes = append(tree.writes, startedWrite{call, started.Name, h.RunID, h.Turn})
	var lost *scriptedCall
	for _, write := range tree.writes {
		if write.name != started.Name {
			continue
		}
		if write.wasApproved {
			return
		}
		isLost := write.outcome != nil && write.outcome.Outcome == journal.OutcomeUnknown
		if isLost && write.runID == h.RunID && write.turn < h.Turn {
			lost = write.scriptedCall
		}
	}
	if lost != nil {
		d.violate(unapprovedRepeat, "%s after %s", call.id, lost.id)
	}
}
