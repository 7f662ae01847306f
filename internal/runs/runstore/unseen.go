package runstore

import (
	"fmt"
	"time"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/journal"
)

// Sent holds the fields with which the sender of a decision has specified the request that it is for.
type Sent struct {
	CallID string
	Seen   int64
	// toSubAgent means that the decision was addressed to a sub-agent's Run, and that the fields identify its request in the root.
	toSubAgent bool
}

// coversMessages reports whether the sender has stated how far they have read the root Run, which has the user's messages.
func (s Sent) coversMessages() bool { return s.Seen != 0 && !s.toSubAgent }

// firstDecisions maps a call ID to the sequence number of the first approval or denial under that ID. The key "" has the
// Run's first one.
type firstDecisions map[string]int64

func (f firstDecisions) observe(record journal.Record) {
	decision, ok := record.Entry.(journal.Resumed)
	if !ok || decision.Reason != journal.ReasonApproval {
		return
	}
	for _, callID := range []string{decision.CallID, ""} {
		if f[callID] == 0 {
			f[callID] = record.Seq
		}
	}
}

// check returns an error if an approval may have been meant for an earlier request than the one that it matches.
//
// An approval that does not specify what its sender has read may be a repeat, as after a timeout, or may have lost a race
// with a colleague's. The Run may since have requested another refund, or the same call may now exceed a total. So such an
// approval applies only to a request that existed before the first decision which it could have meant.
func (f firstDecisions) check(state *journal.State, decision approval.Decision, sent Sent, now time.Time) error {
	isApproval := decision.Reason == journal.ReasonApproval && decision.Approved
	limit := f[sent.CallID]
	if !isApproval || sent.Seen != 0 || limit == 0 {
		return nil
	}
	matched, err := resumedBy(state, decision, now)
	if err != nil {
		return err
	}
	// The limit does not indicate which of the user's messages the approver has read, so this copy is never recorded.
	decision.Seen = limit
	if _, err = resumedBy(state, decision, now); err == nil {
		return nil
	}
	return failure.New(failure.KindInvalidArguments, fmt.Sprintf(
		"nothing was approved, because this approval may be meant for a request that was already decided; run %s now waits for call %s (%s). "+
			"Read that request, and approve it with call_id %[2]s and seen %[4]d (--call %[2]s --seen %[4]d)",
		state.RunID, matched.CallID, state.Call(matched.CallID).Wait.Name, state.Seq), err)
}
