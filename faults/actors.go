package faults

import (
	"fmt"
	"strings"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/proto"
)

// Delivery returns the middleware that delays, drops or duplicates messages for a kind of actor, or nil if no
// fault applies. It must be the outermost middleware, so that no other middleware sees a dropped message.
// It ignores the faults that select a tenant.
func (p *Plan) Delivery(kind string) []actor.ReceiverMiddleware { return p.DeliveryFor(kind, "") }

// DeliveryFor is like [Plan.Delivery] for an actor that belongs to a tenant. It also injects the faults that select
// that tenant.
func (p *Plan) DeliveryFor(kind, tenant string) []actor.ReceiverMiddleware {
	if !p.faulty(kind) {
		return nil
	}
	return []actor.ReceiverMiddleware{func(next actor.ReceiverFunc) actor.ReceiverFunc {
		return func(ctx actor.ReceiverContext, envelope *actor.MessageEnvelope) {
			p.deliver(kind, tenant, next, ctx, envelope)
		}
	}}
}

// Receive returns the innermost middleware for a kind of actor. It is nil if no fault
// applies. It ignores the faults that select a tenant.
func (p *Plan) Receive(kind string) []actor.ReceiverMiddleware { return p.ReceiveFor(kind, "") }

// ReceiveFor is like [Plan.Receive] for an actor that belongs to a tenant. It also injects the faults that select
// that tenant.
func (p *Plan) ReceiveFor(kind, tenant string) []actor.ReceiverMiddleware {
	if !p.faulty(kind) {
		return nil
	}
	return []actor.ReceiverMiddleware{func(next actor.ReceiverFunc) actor.ReceiverFunc {
		return func(ctx actor.ReceiverContext, envelope *actor.MessageEnvelope) {
			p.handle(kind, tenant, next, ctx.(actor.Context), envelope)
		}
	}}
}

// resentMessage identifies a delayed or duplicated message and its recipient.
type resentMessage struct {
	to      string
	message proto.Message
}

func (p *Plan) deliver(kind, tenant string, next actor.ReceiverFunc, ctx actor.ReceiverContext, envelope *actor.MessageEnvelope) {
	message, ok := asActorMessage(envelope.Message)
	again := resentMessage{ctx.Self().GetId(), message}
	if !ok || p.consumeResent(again) {
		next(ctx, envelope)
		return
	}
	fault, hit := p.happensFor(tenant, delivery, kind, nameOf(message), What.affectsDelivery)
	if !hit {
		next(ctx, envelope)
		return
	}
	root := ctx.ActorSystem().Root
	self := ctx.Self()
	sender := envelope.Sender
	send := func() {
		p.markResent(again)
		if sender == nil {
			root.Send(self, message)
			return
		}
		root.RequestWithCustomSender(self, message, sender)
	}
	switch fault.What {
	case Delay:
		time.AfterFunc(fault.For, send)
	case Duplicate:
		// The work that the original starts can finish at any moment, and a copy that arrived after its result would be a
		// new request. So the copy goes into the mailbox first.
		send()
		next(ctx, envelope)
	default: // Drop
	}
}

func (w What) affectsDelivery() bool { return w == Delay || w == Drop || w == Duplicate }

func (w What) affectsHandling() bool {
	return w == PanicBefore || w == PanicAfter || w == Restart || w == KillChild
}

func (p *Plan) markResent(message resentMessage) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.resent[message]++
}

func (p *Plan) consumeResent(message resentMessage) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.resent[message] == 0 {
		return false
	}
	p.resent[message]--
	if p.resent[message] == 0 {
		delete(p.resent, message)
	}
	return true
}

func (p *Plan) handle(kind, tenant string, next actor.ReceiverFunc, ctx actor.Context, envelope *actor.MessageEnvelope) {
	if isShutdown(envelope.Message) {
		next(ctx, envelope)
		return
	}
	fault, hit := p.happensFor(tenant, taking, kind, nameOf(envelope.Message), What.affectsHandling)
	if hit && fault.What == PanicBefore {
		panic(fmt.Sprintf("faults: %s", fault))
	}
	next(ctx, envelope)
	if !hit {
		return
	}
	switch fault.What {
	case PanicAfter:
		panic(fmt.Sprintf("faults: %s", fault))
	case Restart:
		ctx.(actor.Supervisor).RestartChildren(ctx.Self())
	default: // KillChild
		for _, child := range ctx.Children() {
			if isOfKind(child, fault.Child) {
				ctx.Stop(child)
			}
		}
	}
}

// isOfKind derives an actor's kind from its name, such as …/catalog$7 or …/run/<id>.
func isOfKind(child *actor.PID, kind string) bool {
	parts := strings.Split(child.GetId(), "/")
	last := parts[len(parts)-1]
	return strings.HasPrefix(last, kind+"$") || (len(parts) > 1 && parts[len(parts)-2] == kind)
}

// asActorMessage reports whether message is one that actors send to each other.
func asActorMessage(message any) (proto.Message, bool) {
	typed, ok := message.(proto.Message)
	return typed, ok && strings.HasPrefix(string(typed.ProtoReflect().Descriptor().FullName()), "psych.messages.")
}

// isShutdown reports whether a message announces that the actor stops or restarts.
func isShutdown(message any) bool {
	switch message.(type) {
	case *actor.Restarting, *actor.Stopping, *actor.Stopped:
		return true
	default:
		return false
	}
}

// nameOf returns the name of a message's type. For a wrapper that an actor sends to itself, it returns the
// name of the wrapped message.
func nameOf(message any) string {
	if carrier, ok := message.(interface{ Carried() any }); ok {
		message = carrier.Carried()
	}
	name := fmt.Sprintf("%T", message)
	return name[strings.LastIndexAny(name, ".*")+1:]
}
