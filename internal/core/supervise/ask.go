package supervise

import (
	"context"
	"errors"
	"strconv"
	"sync/atomic"

	"github.com/asynkron/protoactor-go/actor"
)

// ErrNobody is returned by [Ask] if the target actor no longer exists.
var ErrNobody = errors.New("supervision: the target actor has stopped")

// asks numbers the reply processes. The registry has its own counter, but the name of that method depends on the version
// of Proto.Actor.
var asks atomic.Uint64

// Ask sends a request to an actor and waits for the response, or returns ctx's error. Later messages become
// dead letters. Ask blocks, so it must not be called from Receive.
//
// It replaces Proto.Actor's future, which has a data race if the caller cancels from another goroutine.
func Ask(ctx context.Context, root *actor.RootContext, target *actor.PID, question any) (any, error) {
	registry := root.ActorSystem().ProcessRegistry
	reply := make(replyChannel, 1)
	self, _ := registry.Add(reply, "ask$"+strconv.FormatUint(asks.Add(1), 36))
	defer registry.Remove(self)
	root.RequestWithCustomSender(target, question, self)
	select {
	case answer := <-reply:
		if _, deadLetter := answer.(*actor.DeadLetterResponse); deadLetter {
			return nil, ErrNobody
		}
		return answer, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// replyChannel is a Proto.Actor process that accepts one message.
type replyChannel chan any

// SendUserMessage implements [actor.Process].
func (a replyChannel) SendUserMessage(_ *actor.PID, message any) {
	_, answer, _ := actor.UnwrapEnvelope(message)
	select {
	case a <- answer:
	default:
	}
}

// SendSystemMessage implements [actor.Process].
func (replyChannel) SendSystemMessage(*actor.PID, any) {}

// Stop implements [actor.Process].
func (replyChannel) Stop(*actor.PID) {}
