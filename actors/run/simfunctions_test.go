package run

import (
	"cmp"
	"slices"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// This file has the invariant that a function's write keeps its place in the order of calls.

// nextFunction returns the unclaimed call that a backend claims next. Like the libraries, it follows the order of the waits. The
// claim of a later call would block the simulation until it overtakes this one.
func (r *simRun) nextFunction() string {
	offered := slices.DeleteFunc(r.state.Waiting(), func(call journal.Call) bool { return !call.Wait.ForClient() || call.Claims > 0 })
	return slices.MinFunc(offered, func(a, b journal.Call) int { return cmp.Compare(a.WaitSeq, b.WaitSeq) }).CallID
}

// checkClaimOrder checks that a claimed write overlaps with no other function, and with no call to the server "a". It may
// overtake only a call that has not started, and only with an approval of its own.
func (r *simRun) checkClaimOrder(claim journal.CallClaimed) {
	if r.definition.CallOrder == spec.CallOrderNone {
		return
	}
	mayOvertake := r.state.Call(claim.CallID).Approval != nil && r.definition.CallOrder != spec.CallOrderStrict
	isEarlier := true
	for _, other := range r.state.Calls {
		isFunction := other.Name == "client__pay"
		switch {
		case other.CallID == claim.CallID:
			isEarlier = false
		case other.Finished != nil || (!isFunction && other.Name != "a__drop"):
		case other.Started == nil:
			if isEarlier && !mayOvertake {
				violate("a function overtook another call", "%s %s and %s", r.id, claim.CallID, other.CallID)
			}
		case !isFunction || (other.Claims > 0 && other.Wait != nil && other.Decision == nil):
			violate("a function overlaps with another call", "%s %s and %s", r.id, claim.CallID, other.CallID)
		}
	}
}
