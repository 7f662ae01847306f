package run

import (
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/storage/auditfeed"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// With faultAuditFeed, a line sometimes cannot be written, once or for a while. That may only delay a durable Run, so the fault
// also appears in the cases in which every call must succeed. The general invariants check that a postponed write keeps its
// place in the order, and that its approver is not asked again.
var faultAuditFeed = addTrait(trait{name: "failed audit feed", isFault: true, needsStore: true, onlyDelays: true})

var errFeedDown = failure.New(failure.KindBusy, "the call was not sent, because the audit feed cannot be written", nil)

// writeLines plays the audit feed for some started writes.
func (a *simActor) writeLines(callIDs ...string) error {
	mustSucceed := a.isFaultless && a.client != nil // a gateway client's Run cannot wait
	if len(callIDs) == 0 {
		return nil
	}
	if !a.isFaultless && a.sometimes(faultAuditFeed, 20) {
		a.feedDownUntil = time.Now().Add(pick(a.simulation, 20*time.Second, 2*time.Minute))
	}
	if time.Now().Before(a.feedDownUntil) || (!mustSucceed && a.sometimes(faultAuditFeed, 4)) {
		a.log("  the audit feed lacks %q", callIDs)
		return errFeedDown
	}
	for _, id := range callIDs {
		a.truth(id).hasLine = true
	}
	return nil
}

func (a *simActor) auditAppend(records []journal.Record) error {
	return a.writeLines(auditfeed.WritesToSend(records)...)
}

func (a *simActor) auditAttempt(callID string) {
	a.m.calls.onAudited(callID, auditCheck{isDone: true, err: a.writeLines(callID)})
}

// checkAudited checks a call that is passed to a server or a host tool, or that a backend claims.
func (r *simRun) checkAudited(callID string) {
	call := r.state.Call(callID)
	if !auditfeed.IsWrite(*call.Started) {
		return
	}
	if !r.truth(callID).hasLine {
		violate("a write was sent without its line in the audit feed", "%s %s", r.id, callID)
	}
	if call.ParentCallID != "" || r.definition.CallOrder == spec.CallOrderNone || call.Started.Server == "peer" {
		return
	}
	for _, earlier := range r.state.Calls {
		if earlier.CallID == callID {
			return
		}
		wasRefused := earlier.Finished != nil && earlier.Finished.Rule == byAudit && earlier.Started.Server != "peer"
		if wasRefused && !earlier.FinishedAt.After(call.StartedAt) {
			violate("a write was sent although the audit feed had refused an earlier one", "%s %s and %s", r.id, callID, earlier.CallID)
		}
	}
}

// checkCouldNotWaitForFeed checks a write that is refused because of the audit feed.
func (r *simRun) checkCouldNotWaitForFeed(call *journal.Call) {
	hasNoWaits := !r.durable || r.state.Started.Client != ""
	mustReport := r.has[useWrapUp] && !r.isFaultless
	delaysShutdown := call.ParentCallID != "" && r.has[faultHandover]
	if !hasNoWaits && !mustReport && !delaysShutdown {
		violate("a write was refused although it could wait for the audit feed", "%s %s", r.id, call.CallID)
	}
}
