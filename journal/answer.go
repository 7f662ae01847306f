package journal

import (
	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/stale"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/messages"
)

// answeredOutcome returns the outcome of a call of ask_user or of a client tool whose answer is recorded. For any other
// call, ok is false.
func answeredOutcome(call Call) (finished ToolCallFinished, ok bool) {
	if call.Started == nil || call.Decision == nil || call.Decision.Reason != ReasonInput {
		return finished, false
	}
	kind, isInputTool := toolkind.InputKindOf(call.Started.Server, call.Started.Name, call.Started.Child)
	if !isInputTool {
		return finished, false
	}
	decision := *call.Decision
	content := toolkind.Forms[kind].Content(decision.Answer)
	switch {
	case decision.Rule != "":
		finished = deniedOutcome(decision)
	case decision.Unknown:
		finished = unknownOutcome(content)
	case kind == toolkind.AskUser:
		finished = questionOutcome(content)
	default:
		finished = clientOutcome(content)
	}
	finished.CallID = call.CallID
	finished.Name = call.Started.Name
	if decision.Claimant != "" && content.Get("omitted").Bool() {
		finished = withOmissionWarning(finished)
	}
	return finished, true
}

func questionOutcome(content gjson.Result) ToolCallFinished {
	result := "The user declined to answer."
	if answer := content.Get("answer"); answer.Exists() {
		result = answer.Str
	}
	return ToolCallFinished{Outcome: OutcomeOK, Result: result}
}

func clientOutcome(content gjson.Result) ToolCallFinished {
	switch text := content.Get("text"); {
	case !text.Exists():
		return failedOutcome(failure.KindMcpToolError, "the client declined to run the tool")
	case content.Get("failed").Bool():
		return failedOutcome(failure.KindMcpToolError, "the client's tool failed: "+text.Str)
	default:
		return ToolCallFinished{Outcome: OutcomeOK, Result: text.Str}
	}
}

// deniedOutcome returns the outcome "refused" for a call that was denied or stale when a client process tried to claim it.
func deniedOutcome(decision Resumed) ToolCallFinished {
	finished := failedOutcome(failure.KindApprovalDenied, decision.Why)
	finished.Verdict = VerdictDeny
	if decision.Rule == stale.ByMessage { // the gate has not seen the call
		finished = failedOutcome(failure.KindCancelled, decision.Why)
	}
	finished.Outcome = OutcomeRefused
	finished.Rule = decision.Rule
	return finished
}

// unknownOutcome returns the outcome "unknown" for a call that a client process has claimed, and that may or may not
// have taken effect. The text field of content holds the reason.
func unknownOutcome(content gjson.Result) ToolCallFinished {
	why := content.Get("text").Str
	finished := failedOutcome(failure.KindOutcomeUnknown, "the outcome of the client's tool is unknown: "+why)
	finished.Outcome = OutcomeUnknown
	finished.Result = UnknownResult
	return finished
}

// failedOutcome returns an error outcome whose result is the message, as a model reads it.
func failedOutcome(kind failure.Kind, message string) ToolCallFinished {
	public := messages.FailureOf(failure.New(kind, message, nil))
	return ToolCallFinished{
		Outcome: OutcomeError,
		Result:  public.GetModelMessage(),
		Error:   &Error{Kind: kind, Message: public.GetMessage()},
	}
}

// withOmissionWarning adds a warning to the outcome of a claimed call whose client process could not send all of the
// function's result.
func withOmissionWarning(finished ToolCallFinished) ToolCallFinished {
	return WithWarnings(finished, warning.ResultOmitted.New(finished.Name,
		"the model did not get all of the result of %s, because the client could not send it; the client's log has the reason", finished.Name))
}
