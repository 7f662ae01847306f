package agentrun

import (
	"cmp"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/journal"
)

// BlockedCall is a call that has been approved, but cannot start before another call of its response has finished.
type BlockedCall struct {
	CallID string `json:"call_id"`
	Name   string `json:"name"`
	// Covered means that the call has no approval of its own, and only a series has ended its wait; see [journal.Resumed.Covered].
	Covered bool `json:"covered,omitempty"`
}

// BlockedBy returns the approved calls of a suspended Run that wait for the call callID. An approver who has decided one
// of them would otherwise see no reason why nothing happens.
func BlockedBy(run *journal.State, callID string) (blocked []BlockedCall) {
	if !run.Resting {
		return nil
	}
	if blocker := firstBlocker(run); blocker == nil || blocker.CallID != callID {
		return nil
	}
	for _, call := range run.Calls {
		if isApprovedAndQueued(call) {
			blocked = append(blocked, BlockedCall{CallID: call.CallID, Name: call.Wait.Name, Covered: call.Decision.Covered})
		}
	}
	return blocked
}

// firstBlocker returns the waiting call that has to finish before any queued call can start, or nil. No call overtakes one
// that a backend may be executing, or that its server has already received, as when the server has requested input. Without
// such a call, it is usually the first undecided one. The waits of sub-agents and of built-in tools block nothing.
func firstBlocker(run *journal.State) *journal.Call {
	calls := run.Calls
	var undecided *journal.Call
	for i := range calls {
		call := &calls[i]
		if call.Wait == nil || call.Decision != nil || call.Delegated() {
			continue
		}
		if call.Started != nil && (call.Started.Server != "" || runlog.IsClaimable(run, *call.Wait)) {
			return call
		}
		_, builtIn := toolkind.BuiltIn(call.Wait.Name)
		if undecided == nil && call.Started == nil && builtIn == nil {
			undecided = call
		}
	}
	return cmp.Or(sameServerBlocker(calls), undecided)
}

// sameServerBlocker returns the first undecided call that precedes the first approved call and has its server, or nil. On a
// server with "session: conversation", the approved call waits for that one, although it overtakes those of other servers.
// If a call that needs no decision is queued before it, the earlier waits block both, so the result is nil.
func sameServerBlocker(calls []journal.Call) *journal.Call {
	approved := slices.IndexFunc(calls, isApprovedAndQueued)
	for i := range max(approved, 0) {
		switch call := &calls[i]; {
		case call.Started != nil || call.Finished != nil:
		case call.Wait == nil:
			return nil
		case call.Wait.Reason == journal.ReasonApproval && call.Wait.Server != "" && call.Wait.Server == calls[approved].Wait.Server:
			return call
		}
	}
	return nil
}

func isApprovedAndQueued(call journal.Call) bool {
	isApproved := call.Decision != nil && call.Decision.Approved && call.Decision.Reason == journal.ReasonApproval
	return isApproved && call.Started == nil && call.Wait != nil
}

// DescribeBlocked returns the line that tells a user which approved calls wait for the one that they are asked about.
func DescribeBlocked(blocked []BlockedCall) string {
	var names []string
	for _, call := range blocked {
		if !slices.Contains(names, call.Name) {
			names = append(names, call.Name)
		}
	}
	return "Already approved, and waiting for this call: " + strings.Join(names, ", ")
}
