package toolcall

import (
	"fmt"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/modeltext"
	"github.com/psych-systems/psych-go/messages"
)

// AfterRepeat returns the response to a call that was repeated because its first attempt was lost. done is the response to
// the repeat.
//
// If the repeat of a write fails, the first attempt may still have run. Yet the Run would take a request for a login or for
// input, or a stale key, to mean that nothing was executed. So the outcome is unknown, and the cause is only quoted.
// A response about a replaced session stays as it is, because the Run needs the new label, and checks Sent itself.
//
// It takes a cluster about as long to replace a node as a Run's lease lasts, so the repeat is often too late to be sent.
// The Run can then repeat the call itself; see [IsLateRepeat].
func AfterRepeat(call *messages.CallTool, done *messages.CallDone) *messages.CallDone {
	isWrite := !call.GetReadOnly() && call.GetTask() == nil // a request with a task only polls it
	if !isWrite || done.GetResult() != nil || done.GetNewSession() != "" {
		return done
	}
	cause := done.GetFailure().Err()
	switch kind := failure.KindOf(cause); {
	case done.GetInputRequired() != nil:
		cause = &messages.NeedsInput{}
	case done.GetStaleKey():
		cause = messages.ErrStaleKey
	case cause == nil, kind == failure.KindOutcomeUnknown:
		return done
	case done.GetFailure().GetLeaseExpired():
		return &messages.CallDone{CallId: done.GetCallId(), Sent: true, Failure: done.GetFailure()}
	}
	message := fmt.Sprintf(
		"the call of %q on the server %q was sent but got no response, and its repeat failed (%v); %s",
		call.GetTool(), call.GetTarget().GetServer(), cause, modeltext.VerifyFirst)
	return &messages.CallDone{
		CallId:        done.GetCallId(),
		Sent:          true,
		Failure:       messages.FailureOf(failure.New(failure.KindOutcomeUnknown, message, modeltext.Quoting(cause, nil))),
		FailedRequest: done.GetFailedRequest(),
	}
}

// IsLateRepeat reports whether a response means that the first attempt of a write may have run, and that its repeat was
// not sent, because the lease that the call names had expired.
func IsLateRepeat(done *messages.CallDone) bool {
	why := done.GetFailure()
	return done.GetSent() && why.GetLeaseExpired() && failure.KindOf(why.Err()) != failure.KindOutcomeUnknown
}
