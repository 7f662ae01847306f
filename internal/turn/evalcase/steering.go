package evalcase

import (
	"github.com/psych-systems/psych-go/internal/core/stale"
	"github.com/psych-systems/psych-go/journal"
)

const lateForSubAgent = "A steering message stopped a sub-agent's writes. In the case, it arrives after the sub-agent has finished."

// wasPutOff reports whether a call has the outcome [PutOff].
func wasPutOff(call *journal.Call) bool {
	decision := call.Decision
	isApproved := decision != nil && decision.Reason == journal.ReasonApproval && decision.Approved
	// A sub-agent learns of the message only after it has recorded the call's start, which replaces the decision.
	hasStartedApproved := call.Approval != nil
	return (isApproved || hasStartedApproved) && call.Finished != nil && call.Finished.Rule == stale.ByMessage
}

// placeSteering is called with each entry of the root, before it is applied to log. If a steering message has kept a write from
// being sent, the replay must deliver it at the same point of the turn. placeSteering then sets [Steering.BeforeCall].
func (r *recorder) placeSteering(log *journal.State, entry journal.Entry) {
	switch entry := entry.(type) {
	case journal.MessageReceived:
		if log.UnreadSeq == 0 {
			r.startedBefore = countStarted(log)
		}
	case journal.ToolCallFinished:
		if entry.Rule != stale.ByMessage || len(log.Unread) == 0 {
			return
		}
		first := &r.Steering[len(r.Steering)-len(log.Unread)]
		if call := log.Call(entry.CallID); first.BeforeCall == 0 && call != nil && call.Started != nil {
			// This call may have started before the message, and waited for its server.
			r.startedBefore = min(r.startedBefore, countStarted(log)-1)
		}
		first.BeforeCall = r.startedBefore + 1
	case journal.ChildFinished:
		if entry.Stopped {
			r.note(lateForSubAgent)
		}
	}
}

func countStarted(log *journal.State) (count int) {
	for _, call := range log.All() {
		if call.Started != nil {
			count++
		}
	}
	return count
}
