package journal

import "github.com/psych-systems/psych-go/failure"

// Settle returns the entries that finish a Run: a [ToolCallFinished] for each unfinished call, followed by the
// given [RunFinished]. The outcome is [OutcomeRefused] for a call that never started, [OutcomeError] for one
// that is known not to have executed, and [OutcomeUnknown] otherwise. If the answer to a call of ask_user or of
// a client tool is already recorded, that answer is the call's outcome.
//
// If the Run was cancelled with [CancelRequested.ProviderStop], Settle records it as failed instead of aborted.
func Settle(state *State, end RunFinished) []Entry {
	if state.Cancelled != nil && state.Cancelled.ProviderStop != "" {
		end = stoppedByProvider(end, state.Cancelled.ProviderStop)
	}
	var entries []Entry
	for _, call := range state.Calls {
		if call.Finished == nil {
			call.Unsent = call.Unsent || state.isUnclaimed(call)
			entries = append(entries, SettlePrograms(call, end.Error)...)
			entries = append(entries, finalOutcome(call, end.Error))
		}
	}
	state.PrepareWarnings(entries, nil)
	end.Webhooks = state.webhooks
	return append(entries, end)
}

// stoppedByProvider returns the end of a root whose sub-agent was stopped. The root may be failing for another reason at
// that moment. It then keeps its error, but gets the mark too, so that no program retries it.
func stoppedByProvider(end RunFinished, reason string) RunFinished {
	if end.State == StateAborted {
		end.State = StateFailed
		end.Error = &Error{Kind: failure.KindModelError, Message: reason}
	}
	if end.Error != nil {
		marked := *end.Error
		marked.ProviderStop = true
		end.Error = &marked
	}
	return end
}

// SettlePrograms returns an outcome, as [Settle] does, for each unfinished call of a program.
func SettlePrograms(call Call, why *Error) []Entry {
	var entries []Entry
	for _, nested := range call.Nested {
		if nested.Finished == nil {
			entries = append(entries, finalOutcome(nested, why))
		}
	}
	return entries
}

func finalOutcome(call Call, why *Error) Entry {
	if answered, ok := answeredOutcome(call); ok {
		return answered
	}
	finished := ToolCallFinished{CallID: call.CallID, ParentCallID: call.ParentCallID, Name: call.Name, Error: why}
	switch {
	case call.Started == nil:
		finished.Outcome = OutcomeRefused
		finished.Result = "The call was not made."
	case call.Started.Atomic:
		finished.Name = call.Started.Name
		finished.Outcome = OutcomeError
		finished.Result = "The call was interrupted, and had no effect."
	case call.Unsent:
		finished.Name = call.Started.Name
		finished.Outcome = OutcomeError
		finished.Result = unsentResult
		finished.Unsent = true
	case call.Wait != nil && call.Task == nil && !call.Delegated() && !call.Wait.ForClient():
		finished.Name = call.Started.Name
		finished.Outcome = OutcomeError
		finished.Result = "The call was not executed: the required input or authorization was not provided."
		finished.Unsent = call.Wait.Reason == ReasonAuthorization && !call.Lost
	default:
		finished.Name = call.Started.Name
		finished.Outcome = OutcomeUnknown
		finished.Result = UnknownResult
	}
	return finished
}

// unsentResult is the text that the model receives for a started call that its Run did not send.
const unsentResult = "The call was not sent, because the run ended."

// UnknownResult is the text that the model receives for a call whose outcome is unknown.
const UnknownResult = "The call was sent and its outcome is not known: it may have taken effect. Verify before repeating it."
