package journal

import (
	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/messages"
)

// AnsweredOutcome returns the outcome of a call of ask_user or of a client tool whose answer is recorded. For any other
// call, ok is false.
func (c Call) AnsweredOutcome() (finished ToolCallFinished, ok bool) {
	if c.Started == nil || c.Decision == nil || c.Decision.Reason != ReasonInput {
		return finished, false
	}
	kind := toolkind.OfInput(c.Started.Server, c.Started.Name)
	isSubAgent := c.Started.Child != "" // it may have such a tool's name, and the answer is for its own Run
	decision := *c.Decision
	switch {
	case kind == toolkind.Server || isSubAgent:
		return finished, false
	case decision.Rule != "":
		finished = deniedOutcome(decision)
	case decision.Unknown:
		finished = unknownOutcome(decision.Answer)
	case kind == toolkind.AskUser:
		finished = questionOutcome(gjson.GetBytes(decision.Answer, "question.content"))
	default:
		finished = clientOutcome(gjson.GetBytes(decision.Answer, "result.content"))
	}
	finished.CallID = c.CallID
	finished.Name = c.Started.Name
	return withOmissionWarning(finished, decision), true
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

// deniedOutcome returns the outcome "refused" for a call that the gate denied when a client process tried to claim it.
func deniedOutcome(decision Resumed) ToolCallFinished {
	finished := failedOutcome(failure.KindApprovalDenied, decision.Why)
	finished.Outcome = OutcomeRefused
	finished.Verdict = VerdictDeny
	finished.Rule = decision.Rule
	return finished
}

// unknownOutcome returns the outcome "unknown" for a call that a client process has claimed, and that may or may not
// have taken effect. responses is the JSON of the recorded answer, whose text field holds the reason.
func unknownOutcome(responses []byte) ToolCallFinished {
	why := gjson.GetBytes(responses, "result.content.text").Str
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

// withOmissionWarning adds a warning to the outcome of a claimed call if the client process has reported that it could not
// send all of the function's result.
func withOmissionWarning(finished ToolCallFinished, result Resumed) ToolCallFinished {
	if result.Claimant == "" || !gjson.GetBytes(result.Answer, "result.content.omitted").Bool() {
		return finished
	}
	return WithWarnings(finished, warning.ResultOmitted.New(finished.Name,
		"the model did not get all of the result of %s, because the client could not send it; the client's log has the reason", finished.Name))
}
