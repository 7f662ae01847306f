package run

import (
	"encoding/json"
	"slices"
	"strconv"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/content"
	"github.com/psych-systems/psych-go/internal/core/mcpresult"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
)

// outcomeOf converts the pool's response to the outcome that the Run records for the call. forModel means that the
// model will read the result. The outcome then also includes the result's images and files, and its structured value is
// appended to the text if the two differ. A program or a client needs neither, because it receives the structured value
// separately.
func outcomeOf(done *messages.CallDone, forModel bool) journal.ToolCallFinished {
	if err := done.GetFailure().Err(); err != nil {
		finished := failed(err)
		finished.RawError = done.GetRawError()
		finished.Request = requestOf(done.GetFailedRequest())
		if failure.KindOf(err) == failure.KindOutcomeUnknown {
			finished.Outcome = journal.OutcomeUnknown
		}
		return finished
	}
	if done.GetStaleKey() {
		return failed(failure.New(failure.KindMcpServerUnreachable,
			"the call was not sent because the credential kept changing", nil))
	}
	if done.GetInputRequired() != nil {
		return failed(failure.New(failure.KindMcpInputRequiredError, "the server requested input, which this run cannot provide", nil))
	}
	result := done.GetResult()
	finished := journal.ToolCallFinished{
		Outcome:    journal.OutcomeOK,
		Result:     result.GetText(),
		Structured: json.RawMessage(result.GetStructured()),
		Session:    result.GetSessionLabel(),
		Request:    requestOf(result.GetRequest()),
	}
	if result.GetIsError() {
		finished.Outcome = journal.OutcomeError
		finished.Error = &journal.Error{Kind: failure.KindMcpToolError, Message: result.GetText()}
	}
	finished.Raw = result.GetRaw()
	if finished.Raw != nil {
		finished.Result = ""
	}
	if !forModel {
		return finished
	}
	for _, part := range result.GetParts() {
		converted := model.Part{Type: model.PartText, Text: part.GetText()}
		if len(part.GetData()) > 0 {
			converted = content.Binary(part.GetData(), part.GetMediaType(), part.GetName(), part.GetText())
		}
		finished.Parts = append(finished.Parts, converted)
	}
	if result.GetStructuredDiffers() {
		value := mcpresult.JSONText(finished.Structured)
		finished.Result += "\n" + value
		if finished.Parts != nil {
			finished.Parts = append(finished.Parts, model.Part{Type: model.PartText, Text: value})
		}
	}
	return finished
}

// missedTool reports whether the pool's response shows that a call has not reached its tool. CallDone.Sent does not suffice,
// because it is also false for a JSON-RPC error, which a server may return after the tool has done a part of its work.
func missedTool(done *messages.CallDone) bool {
	if done.GetSent() || done.GetResult() != nil {
		return false
	}
	return done.GetStaleKey() || slices.Contains(failuresBeforeTool, failure.KindOf(done.GetFailure().Err()))
}

var failuresBeforeTool = []failure.Kind{
	failure.KindMcpServerUnreachable,
	failure.KindBusy,
	failure.KindDeadlineExceeded,
	failure.KindCancelled,
	failure.KindCredentialNotFound,
	failure.KindAuthorizationRequired,
	failure.KindInsufficientScope,
	failure.KindAccessDenied,
	failure.KindEgressDenied,
}

func requestOf(request *messages.McpRequest) journal.MCPRequest {
	if request == nil {
		return journal.MCPRequest{}
	}
	return journal.MCPRequest{ID: strconv.FormatInt(request.GetId(), 10), ProtocolVersion: request.GetProtocolVersion()}
}

// failed returns an error outcome whose result is the error message, as a model reads it.
func failed(err error) journal.ToolCallFinished {
	return journal.ToolCallFinished{Outcome: journal.OutcomeError, Result: messages.FailureOf(err).GetModelMessage(), Error: journalError(err)}
}
