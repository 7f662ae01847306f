package runstore

import (
	"errors"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// A model writes the calls of one response as a sequence, such as create and pay. Suspending the Run once for each function
// would be slow, so the Run offers their calls together, and the claims keep the order: a write is claimed after the calls
// that were offered before it have their results, and the later calls after it has. Reads overlap.
//
// An earlier call may never be claimed, as when no process has its function. A claim therefore waits briefly for another
// process to take such a call, and then overtakes it. That wait starts only once the earlier call's own turn has come: in read,
// write, read, no process can claim the write while the first read runs.

const (
	// overtakeAfter is how long a claim waits for an earlier call that no process executes.
	overtakeAfter = 3 * time.Second
	// Several claims may wait behind the same unclaimed call. Each waits overtakeStep longer for each further call that it
	// would overtake, up to maxOvertakeSteps, so that the earliest one is granted first.
	overtakeStep, maxOvertakeSteps = 100 * time.Millisecond, 10
	// minTurnPoll and maxTurnPoll limit the time between two reads of the Run during that wait.
	minTurnPoll, maxTurnPoll = 5 * time.Millisecond, 200 * time.Millisecond
)

// errTryAgain makes [Claim] read the Run again after a pause.
var errTryAgain = errors.New("the call's turn has not come")

// checkTurn returns nil if a new claimant may execute a call now. It has already waited for the given time. The error is
// errTryAgain if an earlier call is unclaimed.
func checkTurn(state *journal.State, own *journal.Call, waited time.Duration, now time.Time) error {
	var running *journal.Call
	var unclaimed int
	for i := range state.Calls {
		other := &state.Calls[i]
		switch {
		case other == own || !isOffered(other) || !mustNotOverlap(state, own, other):
		case isRunning(other, now):
			running = other
		case other.WaitSeq < own.WaitSeq && !isOvertaken(state, other, own):
			unclaimed++
			if running == nil {
				running = runningBefore(state, other, now)
			}
		}
	}
	timeout := overtakeAfter + overtakeStep*time.Duration(min(unclaimed-1, maxOvertakeSteps))
	mustWait := unclaimed > 0 && waited < timeout
	switch {
	case running == nil && !mustWait, !ordersCalls(state):
		return nil
	case running != nil:
		return notClaimant("call %s must wait for call %s of the same response; claim it again once that has a result", own.CallID, running.CallID)
	default:
		return errTryAgain
	}
}

func isOffered(call *journal.Call) bool { return call.Wait != nil && call.Decision == nil }

func isRunning(call *journal.Call, now time.Time) bool {
	return isOffered(call) && call.Claim != nil && now.Before(call.Claim.ExpiresAt)
}

// runningBefore returns an earlier call that is running, and for which an unclaimed call must wait, or nil.
func runningBefore(state *journal.State, unclaimed *journal.Call, now time.Time) *journal.Call {
	for i := range state.Calls {
		other := &state.Calls[i]
		if other.WaitSeq < unclaimed.WaitSeq && isRunning(other, now) && mustNotOverlap(state, unclaimed, other) {
			return other
		}
	}
	return nil
}

func ordersCalls(state *journal.State) bool {
	definition, _ := gate.SpecOf(state.Started, "") // a Spec that does not parse gets the default order
	return definition.CallOrder != spec.CallOrderNone
}

// mustNotOverlap reports whether two calls are offered calls of functions, of which at least one is a write.
func mustNotOverlap(state *journal.State, a, b *journal.Call) bool {
	if a.Started == nil || b.Started == nil || a.Started.Server != "" || b.Started.Server != "" {
		return false
	}
	offered := state.ClientContext().Tools
	first := runlog.ClientTool(offered, a.Started.Name)
	second := runlog.ClientTool(offered, b.Started.Name)
	return first.Claimable && second.Claimable && !(first.ReadOnly && second.ReadOnly)
}

// isOvertaken reports whether a call between an unclaimed one and own has already waited for the unclaimed one in vain.
func isOvertaken(state *journal.State, unclaimed, own *journal.Call) bool {
	return slices.ContainsFunc(state.Calls, func(other journal.Call) bool {
		isBetween := unclaimed.WaitSeq < other.WaitSeq && other.WaitSeq < own.WaitSeq
		return isBetween && other.Claims > 0 && mustNotOverlap(state, unclaimed, &other)
	})
}

// turnPoll returns the pause before the next attempt of a claim that has already waited for the given time. Near the timeout
// it is shorter than overtakeStep.
func turnPoll(waited time.Duration) time.Duration {
	if waited+maxTurnPoll > overtakeAfter {
		return overtakeStep / 4
	}
	return min(max(waited/2, minTurnPoll), maxTurnPoll)
}
