package mcpwire

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/base/modeltext"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/messages"
)

const (
	// maxRounds limits how many times one call is continued for a server that keeps responding with a [retryRequest].
	maxRounds = 10
	// maxResends limits how many times one round of a write is sent again because the server has not accepted it.
	maxResends = 5
	// The delay before the first continuation or resend is initialRoundDelay. It then doubles, up to maxRoundDelay.
	initialRoundDelay = 50 * time.Millisecond
	maxRoundDelay     = 5 * time.Second
)

// retryRequest is the error for an input_required result that contains a requestState but asks for no input. The server
// wants the call sent again with that state, which [Session.callWithRetries] does.
type retryRequest struct{ state []byte }

func (*retryRequest) Error() string { return "the server requested a retry" }

// sendRound sends one round of a call, with the input and the state that the previous round has requested.
type sendRound func(*messages.InputResponse) (*messages.ToolResult, error)

// roundSendBy returns the time by which the round that carries answer must be sent, or 0 if there is no limit.
//
// A call names the expiry that its Run's lease had when the call was made, which is a few seconds ahead. The Run keeps
// renewing the lease, so that time says nothing about a later round. Such a round only continues a call that the server has
// already received, like a slow call that is still in flight. So the limit applies only to the first round.
func roundSendBy(call *messages.CallTool, answer *messages.InputResponse) int64 {
	if isLaterRound(call, answer) {
		return 0
	}
	return call.GetSendByUnixMs()
}

// roundFence returns the fence of the round that carries answer, or nil. A later round has none, because the server has already
// started the call, and a write that is abandoned there would have an unknown outcome.
func roundFence(ctx context.Context, call *messages.CallTool, answer *messages.InputResponse) toolcall.Fence {
	if isLaterRound(call, answer) {
		return nil
	}
	return toolcall.FenceOf(ctx)
}

// isLaterRound reports whether the round that carries answer only continues a call that the session has already sent.
func isLaterRound(call *messages.CallTool, answer *messages.InputResponse) bool {
	return answer != call.GetInputResponse()
}

// callWithRetries makes a tool call and returns its result. A server may respond that it needs no input but wants the
// call repeated with a state that it supplies. callWithRetries then waits briefly and sends another round with that
// state, up to maxRounds times.
//
// Such a server may have started a write. If the write cannot be continued, its outcome is therefore unknown.
func (s *Session) callWithRetries(ctx context.Context, call *messages.CallTool, send sendRound) (*messages.ToolResult, error) {
	result, err := send(call.GetInputResponse())
	for round := 1; ; round++ {
		again, ok := errors.AsType[*retryRequest](err)
		if !ok {
			return result, err
		}
		if round > maxRounds {
			return nil, s.unfinished(call, s.inputUnavailable("further retries"))
		}
		if backoff.Sleep(ctx, backoff.Exponential(initialRoundDelay, maxRoundDelay, round)) != nil {
			return nil, s.unfinished(call, s.options.contextFault(context.Cause(ctx), false))
		}
		result, err = s.continueCall(ctx, call, send, &messages.InputResponse{RequestState: again.state, HasState: true})
	}
}

// continueCall sends a round that carries only the server's state.
//
// The server may not accept the round, for example with status 429 or 401. The caller would take that error to mean that
// nothing has run, and would start a write again without its state. So continueCall resends the round itself after a rate
// limit or a failure to connect, and otherwise reports an unknown outcome. It cannot get a new token.
func (s *Session) continueCall(ctx context.Context, call *messages.CallTool, send sendRound, state *messages.InputResponse) (*messages.ToolResult, error) {
	for resend := 1; ; resend++ {
		result, err := send(state)
		fault, ok := errors.AsType[*Fault](err)
		if !ok || call.GetReadOnly() || !fault.leavesCallOpen() {
			return result, err
		}
		cannotConnect := fault.Class == ClassUnsent && fault.kind() == failure.KindMcpServerUnreachable && !fault.needsToken()
		isTransient := fault.hint.RateLimited || cannotConnect
		delay := max(fault.hint.After, backoff.Exponential(initialRoundDelay, maxRoundDelay, resend))
		if !isTransient || resend > maxResends || expiresBy(ctx, time.Now().Add(delay)) {
			return nil, s.unfinished(call, fault)
		}
		if backoff.Sleep(ctx, delay) != nil {
			return nil, s.unfinished(call, fault)
		}
	}
}

// leavesCallOpen reports whether the server has not processed a round. It is false if the server has ended the call with a
// JSON-RPC error, or with a request for input that this client cannot pass on.
func (f *Fault) leavesCallOpen() bool {
	if f.sent {
		return false
	}
	isReply := f.Class == ClassRefused || f.Class == ClassMalformed
	isFinal := f.kind() == failure.KindMcpProtocolError || f.kind() == failure.KindMcpInputRequiredError
	return !isReply || !isFinal || f.hint.RateLimited || f.needsToken()
}

func (f *Fault) needsToken() bool {
	_, _, _, refused := f.Refusal()
	return refused
}

// unfinished returns the error for a call that the server has started, and that cannot be continued because of why. For a
// write, it only quotes why, because the caller would otherwise act on it and send the call again.
func (s *Session) unfinished(call *messages.CallTool, why error) error {
	if call.GetReadOnly() {
		return why
	}
	predicate := fmt.Sprintf("started the call of %q, which could not be continued (%v); %s",
		excerpt(call.GetTool()), why, modeltext.VerifyFirst)
	return s.options.fault(ClassBroken, failure.KindOutcomeUnknown, predicate, true, modeltext.Quoting(why, nil))
}
