package supervise

import (
	"github.com/asynkron/protoactor-go/actor"

	"github.com/psych-systems/psych-go/messages"
)

// Asked identifies a request. It includes the sender (Address and Asker), because request IDs are unique only
// per sender.
type Asked struct {
	Address, Asker, ID string
}

// NameOf returns the identifier of a request from a sender.
func NameOf(asker *actor.PID, question messages.Question) Asked {
	return Asked{Address: asker.GetAddress(), Asker: asker.GetId(), ID: question.QuestionID()}
}

// Ledger is an actor's table of pending requests. Each gets exactly one response.
type Ledger struct{ pending map[Asked]pendingRequest }

type pendingRequest struct {
	sender  *actor.PID
	request messages.Question
}

// add records a request that the actor is about to receive. A duplicate of a pending request gets no second
// response.
func (l *Ledger) add(asker *actor.PID, question messages.Question) {
	asked := NameOf(asker, question)
	if _, twice := l.pending[asked]; !twice {
		l.pending[asked] = pendingRequest{asker, question}
	}
}

// Answer sends the response to a request. It does nothing if the request is not pending.
func (l *Ledger) Answer(ctx actor.Context, asked Asked, answer any) {
	if pending, ok := l.pending[asked]; ok {
		delete(l.pending, asked)
		ctx.Send(pending.sender, answer)
	}
}

// Request returns a pending request, or nil.
func (l *Ledger) Request(asked Asked) messages.Question { return l.pending[asked].request }

// Amend replaces a pending request with another version of it, which [Ledger.Forward] then passes on.
func (l *Ledger) Amend(asked Asked, request messages.Question) {
	if pending, ok := l.pending[asked]; ok {
		l.pending[asked] = pendingRequest{pending.sender, request}
	}
}

// Forward passes a pending request to another actor, which must then respond to it.
func (l *Ledger) Forward(ctx actor.Context, asked Asked, recipient *actor.PID) {
	if pending, ok := l.pending[asked]; ok {
		delete(l.pending, asked)
		ctx.RequestWithCustomSender(recipient, pending.request, pending.sender)
	}
}

// Fail responds to a pending request with an error.
func (l *Ledger) Fail(ctx actor.Context, asked Asked, why error) {
	if pending, ok := l.pending[asked]; ok {
		l.Answer(ctx, asked, pending.request.Failed(messages.FailureOf(why)))
	}
}

// Settle responds to every pending request. It calls the settled function to get each response. If that
// function returns nil, the request fails with the error why.
func (l *Ledger) Settle(ctx actor.Context, why error, settled func(Asked) any) {
	for asked := range l.pending {
		if answer := settled(asked); answer != nil {
			l.Answer(ctx, asked, answer)
			continue
		}
		l.Fail(ctx, asked, why)
	}
}
