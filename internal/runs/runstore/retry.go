package runstore

import (
	"fmt"
	"slices"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/errcode"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// RetryHistory returns the conversation that a retry of the Run starts from. It fails with [failure.InvalidArguments]
// if the Run cannot be retried.
//
// The model should redo a last response that led nowhere, so that response is dropped in two cases: if it was truncated
// and none of its calls started, or if it requested no calls. A response that the output schema rejected is kept. Every
// call that started stays in the conversation with its outcome, so that the model does not repeat it.
func RetryHistory(state *journal.State) ([]model.Message, error) {
	if err := CheckRoot(state.RunID, state.Started, "retry"); err != nil {
		return nil, err
	}
	if why := whyNotRetryable(state); why != "" {
		code := errcode.NotRetryable
		if state.Finished == nil {
			code = errcode.RunUnfinished
		}
		return nil, failure.New(failure.KindInvalidArguments, fmt.Sprintf("cannot retry run %s: %s", state.RunID, why), code)
	}
	return append(untilLastGoodTurn(state), state.Unread...), nil
}

func untilLastGoodTurn(state *journal.State) []model.Message {
	history := slices.Clone(state.Conversation)
	if !state.Answered || state.OutputRejected {
		return history
	}
	// The conversation ends with the last response and one result for each of its calls.
	response := len(history) - len(state.Calls) - 1
	started := slices.ContainsFunc(state.Calls, func(call journal.Call) bool { return call.Started != nil })
	if len(state.Calls) == 0 || (state.Cut != "" && !started) {
		return history[:response]
	}
	return history
}

func whyNotRetryable(state *journal.State) string {
	switch {
	case state.Finished == nil:
		return "it has not finished"
	case state.Finished.State == journal.StateCompleted:
		return "it completed; send a follow-up instead"
	case state.Queued:
		return "it ended before its turn in the conversation; send the message again"
	case state.Started.Client != "":
		return "it is a single tool call from a client, which must send the call again itself"
	default:
		return ""
	}
}
