// Package inputtool converts a caller's answer into the outcome of a call of ask_user or of a client tool.
//
// A Run's actor usually records that outcome. A late decision ends the Run without its actor, and needs the same conversion.
package inputtool

import (
	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/narrow"
)

// Form describes the answer of one kind of tool.
type Form struct {
	// Key identifies the form in the request and in the response, and Required names the field that must be filled in.
	Key, Required string
	// outcome converts the values that the caller entered in the form to the call's outcome. If the caller declined,
	// content.Exists() is false.
	outcome func(content gjson.Result) journal.ToolCallFinished
}

// Forms has a row for each kind of tool whose result is the caller's answer.
var Forms = map[narrow.Kind]Form{
	toolkind.AskUser: {Key: "question", Required: "answer", outcome: questionOutcome},
	toolkind.Client:  {Key: "result", Required: "text", outcome: clientOutcome},
}

// Outcome converts the caller's response to the form into the outcome of the call. responses is a JSON object that holds
// that response under f.Key.
func (f Form) Outcome(responses []byte) journal.ToolCallFinished {
	return f.outcome(gjson.GetBytes(responses, f.Key+".content"))
}

// RecordedOutcome returns the outcome of a call whose answer is already recorded. For any other call, ok is false.
func RecordedOutcome(call *journal.Call) (finished journal.ToolCallFinished, ok bool) {
	if call == nil || call.Started == nil || call.Decision == nil || call.Decision.Reason != journal.ReasonInput {
		return finished, false
	}
	form, ok := Forms[toolkind.OfInput(call.Started.Server, call.Started.Name)]
	isSubAgent := call.Started.Child != "" // it may have such a tool's name, and the answer is for its own Run
	if !ok || isSubAgent {
		return finished, false
	}
	decision := *call.Decision
	switch {
	case decision.Rule != "":
		finished = deniedOutcome(decision)
	case decision.Unknown:
		finished = unknownOutcome(decision.Answer)
	default:
		finished = form.Outcome(decision.Answer)
	}
	finished.CallID = call.CallID
	finished.Name = call.Started.Name
	return withOmissionWarning(finished, decision), true
}

// WithAnswers corrects the entries that end a Run, which give each unfinished call a generic outcome. If the caller has
// already supplied a call's result, that call gets the real result instead. For example, the result of a client tool
// may have been recorded just before the Run was cancelled.
func WithAnswers(state *journal.State, entries []journal.Entry) []journal.Entry {
	for i, entry := range entries {
		if settled, ok := entry.(journal.ToolCallFinished); ok {
			if finished, ok := RecordedOutcome(state.Call(settled.CallID)); ok {
				entries[i] = finished
			}
		}
	}
	return entries
}

func questionOutcome(content gjson.Result) journal.ToolCallFinished {
	result := "The user declined to answer."
	if answer := content.Get("answer"); answer.Exists() {
		result = answer.Str
	}
	return journal.ToolCallFinished{Outcome: journal.OutcomeOK, Result: result}
}

func clientOutcome(content gjson.Result) journal.ToolCallFinished {
	switch text := content.Get("text"); {
	case !text.Exists():
		return failed(failure.KindMcpToolError, "the client declined to run the tool")
	case content.Get("failed").Bool():
		return failed(failure.KindMcpToolError, "the client's tool failed: "+text.Str)
	default:
		return journal.ToolCallFinished{Outcome: journal.OutcomeOK, Result: text.Str}
	}
}

// deniedOutcome returns the outcome "refused" for a call that the gate denied when a client process tried to claim it.
func deniedOutcome(decision journal.Resumed) journal.ToolCallFinished {
	finished := failed(failure.KindApprovalDenied, decision.Why)
	finished.Outcome = journal.OutcomeRefused
	finished.Verdict = journal.VerdictDeny
	finished.Rule = decision.Rule
	return finished
}

// unknownOutcome returns the outcome "unknown" for a call that a client process has claimed, and that may or may not
// have taken effect. responses is the JSON of the recorded answer, whose text field holds the reason.
func unknownOutcome(responses []byte) journal.ToolCallFinished {
	why := gjson.GetBytes(responses, "result.content.text").Str
	finished := failed(failure.KindOutcomeUnknown, "the outcome of the client's tool is unknown: "+why)
	finished.Outcome = journal.OutcomeUnknown
	finished.Result = journal.UnknownResult
	return finished
}

// failed returns an error outcome whose result is the message, as a model reads it.
func failed(kind failure.Kind, message string) journal.ToolCallFinished {
	public := messages.FailureOf(failure.New(kind, message, nil))
	return journal.ToolCallFinished{
		Outcome: journal.OutcomeError,
		Result:  public.GetModelMessage(),
		Error:   &journal.Error{Kind: kind, Message: public.GetMessage()},
	}
}

// withOmissionWarning adds a warning to the outcome of a claimed call if the client process has reported that it could not
// send all of the function's result.
func withOmissionWarning(finished journal.ToolCallFinished, result journal.Resumed) journal.ToolCallFinished {
	if result.Claimant == "" || !gjson.GetBytes(result.Answer, "result.content.omitted").Bool() {
		return finished
	}
	return journal.WithWarnings(finished, warning.ResultOmitted.New(finished.Name,
		"the model did not get all of the result of %s, because the client could not send it; the client's log has the reason", finished.Name))
}
