package supervise

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/async"
	"github.com/psych-systems/psych-go/messages"
)

// Answerer is an actor that responds to requests and may be stopped at any time.
type Answerer interface {
	actor.Actor
	// End releases the instance's resources, and responds to the pending requests that need more than a plain
	// failure. It is called before a stop or restart, and immediately after Receive panics. The instance
	// receives no further messages, but End may be called again.
	End(ctx actor.Context)
}

// Answering returns props for an actor that responds to every request, even if it fails. The producer gets a
// [Ledger] that survives restarts, and each request is added to it before Receive runs. A failure is sent for
// each request that is pending when the actor panics or stops, or is still in its mailbox when it stops. If the
// actor has a parent and its system is from [NewSystem], a later request gets that failure too, after Proto.Actor's
// DeadLetterResponse. A request without a sender is dropped.
//
// logger receives the stack of a panic. The delivery middleware runs before a request is added to the ledger,
// so a request that it drops gets no response. Receiver middleware in options runs afterwards. The props must
// be used for only one actor.
func Answering(logger *zap.Logger, delivery []actor.ReceiverMiddleware, producer func(ledger *Ledger) Answerer, options ...actor.PropsOption) *actor.Props {
	d := &requestTracker{
		logger:  logger,
		ledger:  &Ledger{pending: map[Asked]pendingRequest{}},
		waiting: map[*actor.MessageEnvelope]messages.Question{},
	}
	own := []actor.PropsOption{
		actor.WithMailbox(actor.Unbounded(d)), actor.WithDispatcher(d), actor.WithReceiverMiddleware(d.middleware(delivery)),
	}
	return actor.PropsFromProducer(func() actor.Actor { return producer(d.ledger) }, append(own, options...)...)
}

// requestTracker tracks one actor's requests from the mailbox to the response. It survives restarts.
type requestTracker struct {
	logger *zap.Logger
	ledger *Ledger
	// lanes is the actor system's goroutine pool, set when the actor starts.
	lanes atomic.Pointer[async.Lanes]
	// ended is true once the current instance receives no more messages.
	ended bool
	// delivered is [requestTracker.receive] wrapped in the delivery middleware. received is the actor's
	// Receive method wrapped in the actor's own middleware.
	delivered, received actor.ReceiverFunc

	latch stopLatch

	mu sync.Mutex
	// waiting holds the requests in the mailbox.
	waiting map[*actor.MessageEnvelope]messages.Question
	// root is set when the actor has stopped. Later requests fail immediately.
	root *actor.RootContext
}

var (
	_ actor.MailboxMiddleware = (*requestTracker)(nil)
	_ actor.Dispatcher        = (*requestTracker)(nil)
)

// Schedule implements [actor.Dispatcher].
func (d *requestTracker) Schedule(run func()) { d.lanes.Load().Go(run) }

// Throughput implements [actor.Dispatcher] with Proto.Actor's default.
func (*requestTracker) Throughput() int { return 300 }

var errEnded = failure.New(failure.KindMcpServerUnreachable, "the connection was closed", messages.ErrOwnFault)

// MailboxStarted implements [actor.MailboxMiddleware].
func (*requestTracker) MailboxStarted() {}

// MailboxEmpty implements [actor.MailboxMiddleware].
func (*requestTracker) MailboxEmpty() {}

// MessageReceived implements [actor.MailboxMiddleware]. It is unused, because Proto.Actor skips it for a
// message that caused a panic.
func (*requestTracker) MessageReceived(any) {}

// MessagePosted implements [actor.MailboxMiddleware].
func (d *requestTracker) MessagePosted(message any) {
	envelope, ok := message.(*actor.MessageEnvelope)
	if !ok {
		return
	}
	request := requestIn(envelope)
	if request == nil {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.root != nil {
		fail(d.root, envelope, request)
		return
	}
	d.waiting[envelope] = request
}

func requestIn(envelope *actor.MessageEnvelope) messages.Question {
	if envelope.Sender == nil {
		return nil
	}
	request, _ := envelope.Message.(messages.Question)
	return request
}

func fail(root *actor.RootContext, envelope *actor.MessageEnvelope, request messages.Question) {
	root.Send(envelope.Sender, request.Failed(messages.FailureOf(errEnded)))
}

// middleware returns the tracker's receiver middleware. It is a single function, because each additional layer
// allocates for each of thousands of actors.
func (d *requestTracker) middleware(delivery []actor.ReceiverMiddleware) actor.ReceiverMiddleware {
	return func(next actor.ReceiverFunc) actor.ReceiverFunc {
		d.received = next
		d.delivered = d.receive
		for _, layer := range slices.Backward(delivery) {
			d.delivered = layer(d.delivered)
		}
		return d.take
	}
}

// take removes a request from d.waiting and delivers the message.
func (d *requestTracker) take(receiver actor.ReceiverContext, envelope *actor.MessageEnvelope) {
	if requestIn(envelope) != nil {
		d.mu.Lock()
		delete(d.waiting, envelope)
		d.mu.Unlock()
	}
	confirmRestart(receiver, envelope)
	d.latch.observe(receiver, envelope)
	d.delivered(receiver, envelope)
}

// receive wraps the actor's Receive.
func (d *requestTracker) receive(receiver actor.ReceiverContext, envelope *actor.MessageEnvelope) {
	ctx := receiver.(actor.Context)
	switch envelope.Message.(type) {
	case *actor.Started:
		d.ended = false
		d.lanes.Store(async.LanesOf(ctx.ActorSystem()))
	case *actor.Restarting, *actor.Stopping:
		d.end(ctx)
		return
	case *actor.Stopped:
		d.close(ctx.ActorSystem().Root)
		return
	}
	request := requestIn(envelope)
	switch {
	case d.ended && request != nil:
		fail(ctx.ActorSystem().Root, envelope, request)
		return
	case d.ended:
		return
	case request != nil:
		d.ledger.add(envelope.Sender, request)
	default:
		if _, noSender := envelope.Message.(messages.Question); noSender {
			return
		}
	}
	defer d.afterPanic(ctx)
	d.received(receiver, envelope)
}

// afterPanic fails the pending requests without waiting for the restart, and then panics again for the
// supervisor.
func (d *requestTracker) afterPanic(ctx actor.Context) {
	reason := recover()
	if reason == nil {
		return
	}
	d.logger.Error("actor panicked", zap.String("actor", ctx.Self().GetId()),
		zap.String("reason", fmt.Sprint(reason)), zap.Stack("stack"))
	d.end(ctx)
	panic(reason)
}

// end calls the actor's End and fails the remaining requests. It recovers from panics, because Proto.Actor
// would restart a stopping actor that panics.
func (d *requestTracker) end(ctx actor.Context) {
	d.ended = true
	defer d.ledger.Settle(ctx, errEnded, func(Asked) any { return nil })
	defer func() {
		if reason := recover(); reason != nil {
			d.logger.Error("actor panicked while stopping", zap.String("actor", ctx.Self().GetId()),
				zap.String("reason", fmt.Sprint(reason)), zap.Stack("stack"))
		}
	}()
	ctx.Actor().(Answerer).End(ctx)
}

// close fails the requests in the mailbox, which Proto.Actor would drop.
func (d *requestTracker) close(root *actor.RootContext) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.root = root
	for envelope, request := range d.waiting {
		fail(root, envelope, request)
	}
	clear(d.waiting)
}

// failIfChildStopped handles an event of the actor system. Proto.Actor unregisters a stopped child before it notifies the
// parent, so the parent may still pass on a request, which then reaches no mailbox. That request fails here, like those that
// were in the mailbox.
//
// A request to a top-level actor gets only Proto.Actor's DeadLetterResponse, which its sender handles.
func failIfChildStopped(system *actor.ActorSystem, event any) {
	letter, ok := event.(*actor.DeadLetterEvent)
	if !ok {
		return
	}
	envelope := &actor.MessageEnvelope{Message: letter.Message, Sender: letter.Sender}
	request := requestIn(envelope)
	isChild := strings.Contains(letter.PID.GetId(), "/")
	if request != nil && isChild {
		fail(system.Root, envelope, request)
	}
}
