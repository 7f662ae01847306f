package toolcall

import (
	"cmp"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/modeltext"
	"github.com/psych-systems/psych-go/messages"
)

const (
	// RelatedTask is the _meta key by which a 2025-11-25 message names the task that it belongs to.
	RelatedTask = "io.modelcontextprotocol/related-task"

	// CancelTimeout limits the attempt to cancel a task.
	CancelTimeout = 5 * time.Second
	// PollTimeout limits one poll of a task that has a server-side ID.
	PollTimeout = time.Minute

	defaultIntervalMS, minIntervalMS, maxIntervalMS = 1000, 100, 3_600_000
	maxBackoff                                      = 30 * time.Second
	// taskRetention is how long the runtime asks a server to keep a task.
	taskRetention = 24 * time.Hour
)

// PollTask returns the request that polls the task of call.
func PollTask(call *messages.CallTool, taskID string) *messages.CallTool {
	return &messages.CallTool{
		CallId:         call.GetCallId(),
		Target:         call.GetTarget(),
		Tool:           call.GetTool(),
		RunId:          call.GetRunId(),
		Detach:         call.GetDetach(),
		IdempotencyKey: call.GetIdempotencyKey(),
		TraceParent:    call.GetTraceParent(),
		TraceState:     call.GetTraceState(),
		DeadlineUnixMs: call.GetDeadlineUnixMs(),
		InputResponse:  call.GetInputResponse(),
		Task:           &messages.Task{Id: taskID},
		Verbatim:       call.GetVerbatim(),
		RelayInput:     call.GetRelayInput(),
		Omit:           call.GetOmit(),
		Arguments:      []byte("null"), // a node without task support rejects this instead of calling the tool again
	}
}

// CancelTask returns the request that cancels the task of call.
func CancelTask(call *messages.CallTool, taskID string) *messages.CallTool {
	request := PollTask(call, taskID)
	request.CancelTask = true
	request.DeadlineUnixMs = 0
	request.InputResponse = nil
	return request
}

// PollDelay returns the time until the next poll. It is at least the server's interval and
// grows with the task's age.
func PollDelay(task *messages.Task, age time.Duration) time.Duration {
	interval := min(max(cmp.Or(task.GetPollIntervalMs(), defaultIntervalMS), minIntervalMS), maxIntervalMS)
	return max(time.Duration(interval)*time.Millisecond, min(age/4, maxBackoff))
}

// DurablePollDelay is [PollDelay] for a durable Run, which writes two records for each poll. The delay is at least 1/32
// of the task's age, so the records grow only logarithmically: a task that is 8 hours old is polled after 15 minutes. That
// minimum is at most half the time until the Run's deadline, which is left, and until the server may discard the task, so
// that a result is not lost by polling late.
func DurablePollDelay(task *messages.Task, age, left time.Duration) time.Duration {
	if age < taskRetention {
		left = min(left, taskRetention-age)
	}
	return max(PollDelay(task, age), min(age/32, left/2))
}

// Unrecoverable examines the response to a task poll. It returns an error for the call if the result can no
// longer be retrieved, and nil if polling should continue.
func Unrecoverable(task *messages.Task, err error) error {
	reason := task.GetLost()
	var wording error
	switch failure.KindOf(err) {
	case failure.KindAccessDenied, failure.KindEgressDenied, failure.KindCredentialNotFound, failure.KindInsufficientScope,
		failure.KindAuthorizationRequired, failure.KindSpecInvalid:
		reason = err.Error()
		wording = modeltext.Quoting(err, nil)
	}
	if reason == "" {
		return nil
	}
	return failure.New(failure.KindOutcomeUnknown,
		"the call was accepted, but its result cannot be retrieved ("+reason+"); "+modeltext.VerifyFirst, wording)
}
