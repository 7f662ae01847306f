package runlog

import (
	"slices"
	"time"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/narrow"
)

// IsClaimable reports whether a wait of a Run is for the result of a tool whose calls can be claimed.
func IsClaimable(state *journal.State, wait journal.Suspended) bool {
	return wait.ForClient() && ClientTool(state.ClientContext().Tools, wait.Name).Claimable
}

// IsDelegateOnly reports whether a wait of a Run is for a result that only a delegate may supply; see
// [journal.ClientTool.DelegateOnly].
func IsDelegateOnly(state *journal.State, wait journal.Suspended) bool {
	return wait.ForClient() && ClientTool(state.ClientContext().Tools, wait.Name).DelegateOnly
}

// ClientTool returns the offered tool that the model calls by name, or the zero value if there is none.
func ClientTool(offered []journal.ClientTool, name string) journal.ClientTool {
	for _, tool := range offered {
		if journal.ClientToolPrefix+tool.Name == name {
			return tool
		}
	}
	return journal.ClientTool{}
}

// IsWrite reports whether the call of a wait may have an effect, so that it must not be executed twice.
func IsWrite(wait journal.Suspended) bool { return wait.Class != string(narrow.ReadOnly) }

// WritesClaimedUntil returns when the last valid claim on a waiting write expires, or the zero time if there is none. A
// cancelled Run does not finish before then, because a client is executing that write and can still report its outcome.
func WritesClaimedUntil(state *journal.State, now time.Time) time.Time {
	var until time.Time
	if state.Expired(now) != nil {
		return until // the Run accepts no more results
	}
	for _, call := range state.Waiting() {
		isClaimed := call.Claim != nil && now.Before(call.Claim.ExpiresAt)
		if isClaimed && IsWrite(*call.Wait) && call.Claim.ExpiresAt.After(until) {
			until = call.Claim.ExpiresAt
		}
	}
	return until
}

// ExpectsResult reports whether a client is executing a write under a valid claim. Finishing the Run would lose its result.
func ExpectsResult(state *journal.State, now time.Time) bool {
	return !WritesClaimedUntil(state, now).IsZero()
}

// LostWrites returns the waiting writes whose claims have expired.
func LostWrites(state *journal.State, now time.Time) []journal.Call {
	return slices.DeleteFunc(state.Waiting(), func(call journal.Call) bool {
		return call.Claim == nil || !IsWrite(*call.Wait) || now.Before(call.Claim.ExpiresAt)
	})
}
