package runstore

import (
	"cmp"
	"path"
	"slices"
	"strconv"
	"time"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/journal"
)

// When a sub-agent waits for a user, as for an approval, clients should not have to search the tree of Runs for that
// wait. So a parent records each wait of its child as a wait of its own, which is called "showing" it, and the root
// shows the waits of the whole tree.
//
// If the parent's call of the sub-agent has the ID "c", the first wait is shown under "c", and further ones under
// "c/w1", "c/w2" and so on. The user's decision is recorded on the root, and each Run passes it down when it polls its
// child.

// shown returns the parent's calls that can hold a wait of the child, such as a pending approval. The first is the call
// of the sub-agent itself, such as "c". The others, such as "c/w1", exist only to hold further waits.
func (d Delegation) shown() []journal.Call {
	return append([]journal.Call{d.Call}, d.Call.ChildWaits...)
}

func isDecided(call journal.Call) bool { return call.Wait != nil && call.Decision != nil }

func isAnswered(call journal.Call) bool { return isDecided(call) && isAnswer(*call.Decision) }

func isPending(call journal.Call) bool { return call.Wait != nil && call.Decision == nil }

// showing returns the parent's call under which a wait of the child appears, or nil if the parent does not show that
// wait. origin identifies the wait. A poll looks up each of the child's waits, so showing avoids the copies of
// [Delegation.shown].
func (d Delegation) showing(origin journal.Origin) *journal.Call {
	shows := func(wait *journal.Suspended) bool { return wait != nil && wait.Origin == origin }
	if shows(d.Call.Wait) {
		return new(d.Call)
	}
	for i := range d.Call.ChildWaits {
		if further := &d.Call.ChildWaits[i]; shows(further.Wait) {
			return further
		}
	}
	return nil
}

// relay returns the entries that pass decisions down to the child. A user's decision, such as an approval, is first
// recorded on the parent. relay copies each decision that the child still waits for, and gives the copy the child's
// call ID. A cancelled child gets none.
func (d Delegation) relay(child *journal.State, _ time.Time) (entries []journal.Entry, _ error) {
	for _, call := range child.Waiting() {
		shown := d.showing(d.origin(*call.Wait, call.WaitSeq))
		if child.Cancelled == nil && shown != nil && shown.Decision != nil {
			decision := *shown.Decision
			decision.CallID = call.CallID
			entries = append(entries, decision)
		}
	}
	return entries, nil
}

// relayAnswersAndCancel is like [Delegation.relay] for a child that is being stopped. It passes down only the user's answers
// to questions, which would otherwise be recorded as not given. The cancellation is in the same append, so the child cannot
// act on them.
func (d Delegation) relayAnswersAndCancel(child *journal.State, now time.Time) ([]journal.Entry, error) {
	decisions, err := d.relay(child, now)
	answers := slices.DeleteFunc(decisions, func(entry journal.Entry) bool { return !isAnswer(entry.(journal.Resumed)) })
	if len(answers) == 0 || child.Finished != nil {
		return nil, err
	}
	return append(answers, journal.CancelRequested{}), err
}

// isAnswer reports whether a decision is the user's answer to a call of ask_user.
func isAnswer(decision journal.Resumed) bool { return answerOf(decision).Exists() }

func answerOf(decision journal.Resumed) gjson.Result {
	form := toolkind.Forms[toolkind.AskUser]
	return form.Content(decision.Answer).Get(form.Required)
}

// origin returns the value that identifies a wait of the child in the parent's journal. It names the Run, call and
// record in which the wait arose, and the path of agent names that leads to that Run. That Run may be the child or one
// of its descendants. seq is the sequence number of the child's record of the wait, and is used only if the wait arose
// in the child itself.
func (d Delegation) origin(wait journal.Suspended, seq int64) journal.Origin {
	origin := cmp.Or(wait.Origin, journal.Origin{RunID: d.ID(), CallID: wait.CallID, Seq: seq})
	origin.Agent = path.Join(d.Call.Started.Name, origin.Agent)
	return origin
}

// reportWaits returns the report on an unfinished child: the child's waits that the parent should record as its own,
// those that the parent should withdraw, and whether the child has to be resumed.
func (d Delegation) reportWaits(child *runlog.Summary, now time.Time) ChildReport {
	report := ChildReport{Suspended: child.Resting}
	pending := child.Waiting()
	if child.Wait != nil && child.Resting {
		pending = append(pending, journal.Call{Wait: child.Wait, WaitSeq: child.Seq})
	}
	ending := child.Cancelled != nil || child.Expired(now) != nil
	for _, call := range pending {
		wait := *call.Wait
		wait.Origin = d.origin(wait, call.WaitSeq)
		wait.ParentCallID = d.Call.ParentCallID
		wait.Asked = 0
		// Retrying a wait withdraws it for a moment, in which a denial would be rejected. So a request to connect a server
		// is retried only if the user may have logged in.
		staysOpen := wait.Deniable && d.LacksLogin != nil && d.LacksLogin(wait.Server)
		wasWoken := wait.Reason == journal.ReasonAuthorization && child.Retry == nil
		if (wait.Deniable || wasWoken) && !staysOpen && !child.Resting {
			continue // the child is finding out whether the user has logged in
		}
		if len(report.Waits) == 0 {
			wait.WarningDetails = child.WarningDetails
			wait.UnknownCalls = child.UnknownCalls
		}
		waitsForConsent := child.Resting && wait.Reason == journal.ReasonAuthorization
		alreadyShown := wait.Origin == d.Call.Child.Shown || d.showing(wait.Origin) != nil
		retries := d.RetriesConsent && waitsForConsent && alreadyShown && !staysOpen
		if ending || retries || wait.Expired(now) {
			report.NeedsResume = child.Resting
		} else {
			report.Waits = append(report.Waits, wait)
		}
	}
	report.Quiet = child.Resting && !report.NeedsResume && child.Standing.RetryAt.IsZero()
	d.assignIDs(report.Waits)
	for _, call := range d.shown() {
		if isPending(call) && !hasOrigin(report.Waits, call.Wait.Origin) {
			report.Withdrawn = append(report.Withdrawn, call.CallID)
		}
	}
	return report
}

func hasOrigin(waits []journal.Suspended, origin journal.Origin) bool {
	return slices.ContainsFunc(waits, func(wait journal.Suspended) bool { return wait.Origin == origin })
}

// mayReuseID reports whether the parent may record a new wait of its child under the ID of the sub-agent call, such as
// "c". It assumes that no pending wait has that ID.
//
// Suppose that "c" was used for the approval of one refund, and the child now asks about a second. If the client sent
// its first approval again, it would approve the second refund. So the ID is available only if it was never used, if
// the same call of the child waits again, or if the wait is for OAuth consent and takes no decision.
func (d Delegation) mayReuseID(wait journal.Suspended) bool {
	last := d.Call.Child.Shown
	neverUsed := last == journal.Origin{}
	sameCall := last.RunID == wait.Origin.RunID && last.CallID == wait.Origin.CallID
	return neverUsed || sameCall || (wait.Reason == journal.ReasonAuthorization && !wait.Deniable)
}

// assignIDs sets the CallID under which the parent shows each wait. A wait that is already shown keeps its ID. A new
// one gets the ID of the parent's call, such as "c", if that is available, and otherwise the next of "c/w1", "c/w2" and
// so on. The ID of a wait that this poll withdraws is not available yet, because a user's decision on it may be in
// flight.
func (d Delegation) assignIDs(waits []journal.Suspended) {
	first := d.Call.CallID
	further := len(d.Call.ChildWaits)
	taken := isPending(d.Call) || hasOrigin(waits, d.Call.Child.Shown)
	for i := range waits {
		wait := &waits[i]
		switch shown := d.showing(wait.Origin); {
		case shown != nil:
			wait.CallID = shown.CallID
		case wait.Origin == d.Call.Child.Shown:
			wait.CallID = first
		case !taken && d.mayReuseID(*wait):
			wait.CallID = first
			taken = true
		default:
			further++
			wait.CallID = first + "/w" + strconv.Itoa(further)
		}
		wait.AgentCallID = ""
		if wait.CallID != first {
			wait.AgentCallID = first
		}
	}
}
