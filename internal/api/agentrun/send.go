package agentrun

import (
	"context"

	"github.com/psych-systems/psych-go/internal/engine/conversation"
	"github.com/psych-systems/psych-go/internal/runs/restore"
)

// Send stores the caller's message in a conversation, and does not wait for the response; see
// [conversation.Service.Send].
func (a Agent) Send(ctx context.Context, message conversation.Message) (conversation.Delivery, error) {
	return a.deliver(ctx, message, a.Engine.Conversations.Send)
}

// StartThread stores the first message of a thread, which is a conversation that the client has named. It is faster
// than [Agent.Send], but returns the zero Delivery if the thread already exists; see
// [conversation.Service.StartThread].
func (a Agent) StartThread(ctx context.Context, message conversation.Message) (conversation.Delivery, error) {
	return a.deliver(ctx, message, a.Engine.Conversations.StartThread)
}

// storeFunc is a method of [conversation.Service] that stores a message.
type storeFunc func(context.Context, conversation.Message) (conversation.Delivery, error)

// deliver stores a message, and starts its Run in this process if no serving process is expected to claim it.
func (a Agent) deliver(ctx context.Context, message conversation.Message, store storeFunc) (conversation.Delivery, error) {
	a.complete(&message.Request)
	if err := a.checkCanStart(message.Scope.Tenant); err != nil {
		return conversation.Delivery{}, err
	}
	executesHere := a.InProcess || !a.Engine.Store.Durable()
	if executesHere {
		if err := restore.Check(ctx, a.Engine.Store); err != nil {
			return conversation.Delivery{}, err
		}
	}
	delivered, err := store(ctx, message)
	if err != nil || delivered.RunID == "" {
		return delivered, err
	}
	needsOwner := !delivered.Steered || delivered.EndedWaits
	if executesHere && needsOwner && a.Engine.Admission.CheckHasModel() == nil {
		a.Engine.Scheduler.Adopt(delivered.RunID, message.Scope.Tenant)
	}
	return delivered, nil
}
