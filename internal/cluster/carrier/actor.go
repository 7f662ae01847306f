package carrier

import (
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"github.com/psych-systems/psych-go/internal/base/async"
	"github.com/psych-systems/psych-go/internal/cluster/chunks"
	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/messages"
)

// Props returns the props of a node's carrier. They must be used for only one actor.
func Props(deps Deps) *actor.Props {
	if deps.MaxOpen <= 0 {
		deps.MaxOpen = defaultMaxOpen
	}
	known := newMachine(deps)
	return actor.PropsFromProducer(func() actor.Actor { return &carrier{deps: deps, machine: known} },
		actor.WithGuardian(supervise.Guardian(supervise.Carrier, supervise.Watch{Logger: deps.Logger, Observe: deps.Observe})),
		actor.WithReceiverMiddleware(supervise.ConfirmsRestarts),
		actor.WithReceiverMiddleware(deps.Delivery...), actor.WithReceiverMiddleware(deps.Middleware...))
}

// carrier runs a machine as an actor and applies its effects.
type carrier struct {
	deps Deps
	// machine survives restarts, so that no request runs twice.
	machine *machine
	work    *async.Group
	// outboxes and inboxes hold the chunked messages to and from each router.
	outboxes map[routerAddress]*routerOutbox
	inboxes  map[routerAddress]*chunks.Inbox
	// charges holds the memory charged for unacknowledged results, by request ID.
	charges map[string]charge
	// resending is true while a resendDue is scheduled.
	resending bool
}

// routerOutbox holds the chunked messages to one router.
type routerOutbox struct {
	chunks.Outbox
	// acknowledgedAt is when the router last acknowledged a chunk, or the zero time.
	acknowledgedAt time.Time
}

func routerOf(pid *actor.PID) routerAddress { return routerAddress{pid.GetAddress(), pid.GetId()} }

func (r routerAddress) pid() *actor.PID { return actor.NewPID(r.address, r.id) }

// sweepDue triggers the removal of expired state.
type sweepDue struct{}

// resendDue triggers a search for lost chunks.
type resendDue struct{}

// sweepInterval is how often expired state and stalled chunked messages are dropped.
const sweepInterval = 5 * time.Second

// Receive implements [actor.Actor].
func (c *carrier) Receive(ctx actor.Context) {
	switch message := ctx.Message().(type) {
	case *actor.Started:
		c.start(ctx)
	case *actor.Restarting, *actor.Stopping:
		c.end()
	case *messages.Carry:
		c.carry(ctx, message)
	case *messages.Inquire:
		c.inquire(ctx, message)
	case *messages.Settled:
		c.machine.onSettled(message.GetIds(), c.deps.Clock())
		c.refund(c.deps.Clock())
	case *messages.Piece:
		c.onPiece(ctx, message)
	case *messages.PieceTaken:
		c.onPieceTaken(ctx, message)
	case *messages.Catalogue:
		c.onResponse(ctx, message.GetRequestId(), &messages.Answered{Content: &messages.Answered_Catalogue{Catalogue: message}})
	case *messages.CallProgress:
		if call := c.machine.requests[message.GetCallId()]; call != nil && call.response == nil {
			ctx.Request(call.sender.pid(), message)
		}
	case *messages.CallDone:
		if release := c.deps.Memory.ReceiveForLink(message.GetResult()); release != nil {
			c.charges[message.GetCallId()] = charge{release, c.deps.Clock().Add(maxChargeTime)}
		}
		c.onResponse(ctx, message.GetCallId(), &messages.Answered{Content: &messages.Answered_CallDone{CallDone: message}})
	case *messages.Connections:
		c.onResponse(ctx, message.GetRequestId(), &messages.Answered{Content: &messages.Answered_Connections{Connections: message}})
	case *messages.Disconnected:
		c.onResponse(ctx, message.GetRequestId(), &messages.Answered{Content: &messages.Answered_Disconnected{Disconnected: message}})
	case Disowned:
		ctx.Send(c.deps.Pool, &messages.Retire{Id: message.Digest})
	case Load:
		ctx.Respond(c.machine.load())
	case IsDelivered:
		ctx.Respond(c.machine.isDelivered(c.deps.Clock()) && !c.isSendingChunks(c.deps.Clock()))
	case *async.Done:
		if own, current := c.work.Take(message); current {
			c.receiveOwn(ctx, own)
		}
	}
}

func (c *carrier) receiveOwn(ctx actor.Context, own any) {
	switch own.(type) {
	case sweepDue:
		c.sweep(ctx)
	case resendDue:
		c.resending = false
		for destination, outbox := range c.outboxes {
			c.sendChunks(ctx, destination.pid(), outbox.Resend(c.machine.hasResponse))
		}
		c.scheduleResend()
	}
}

// isSendingChunks reports whether the large result of a call is still on its link, and the router has acknowledged a chunk
// within ackTimeout. A router that is silent for longer has probably died.
func (c *carrier) isSendingChunks(now time.Time) bool {
	for _, outbox := range c.outboxes {
		isProgressing := now.Sub(outbox.acknowledgedAt) < ackTimeout
		if isProgressing && slices.ContainsFunc(outbox.Leaving(), c.machine.hasCallResponse) {
			return true
		}
	}
	return false
}

func (c *carrier) scheduleResend() {
	if !c.resending && len(c.outboxes) > 0 {
		c.resending = true
		c.work.After(chunks.ResendInterval, resendDue{})
	}
}

func (c *carrier) start(ctx actor.Context) {
	c.work = async.NewGroup(ctx, 1)
	c.charges = map[string]charge{}
	c.outboxes = map[routerAddress]*routerOutbox{}
	c.inboxes = map[routerAddress]*chunks.Inbox{}
	c.work.After(sweepInterval, sweepDue{})
	c.apply(ctx, c.machine.onRestart(c.deps.Clock()))
}

func (c *carrier) end() {
	if c.work != nil {
		c.work.Close()
	}
	c.refund(c.deps.Clock().Add(maxChargeTime))
}

// maxChargeTime limits how long a result counts against memory, because its router may have died.
const maxChargeTime = 30 * time.Second

type charge struct {
	release func()
	until   time.Time
}

// refund releases the memory of the results that are acknowledged or overdue.
func (c *carrier) refund(now time.Time) {
	for id, charge := range c.charges {
		if !c.machine.hasResponse(id) || !now.Before(charge.until) {
			charge.release()
			delete(c.charges, id)
		}
	}
}

func (c *carrier) sweep(ctx actor.Context) {
	now := c.deps.Clock()
	c.machine.onSweep(now)
	c.refund(now)
	for from, inbox := range c.inboxes {
		inbox.Sweep(now)
		if inbox.Empty() {
			delete(c.inboxes, from)
		}
	}
	for destination, outbox := range c.outboxes {
		c.sendChunks(ctx, destination.pid(), outbox.Sweep(c.machine.hasResponse))
		if outbox.Empty() {
			delete(c.outboxes, destination)
		}
	}
	c.work.After(sweepInterval, sweepDue{})
}

func (c *carrier) sendChunks(ctx actor.Context, destination *actor.PID, chunks []*messages.Piece) {
	for _, piece := range chunks {
		ctx.Request(destination, piece)
	}
}

func (c *carrier) carry(ctx actor.Context, carry *messages.Carry) {
	if sender := ctx.Sender(); sender != nil {
		c.apply(ctx, c.machine.onCarry(routerOf(sender), carry, c.deps.Clock()))
	}
}

func (c *carrier) inquire(ctx actor.Context, inquiry *messages.Inquire) {
	if sender := ctx.Sender(); sender != nil {
		c.apply(ctx, c.machine.onInquire(routerOf(sender), inquiry, c.deps.Clock()))
	}
}

func (c *carrier) onResponse(ctx actor.Context, id string, answer *messages.Answered) {
	c.apply(ctx, c.machine.onResponse(id, answer, c.deps.Clock()))
}

func (c *carrier) apply(ctx actor.Context, effects []effect) {
	for _, effect := range effects {
		switch e := effect.(type) {
		case reply:
			c.reply(ctx, e)
		case sendToPool:
			ctx.Request(c.deps.Pool, c.withLocalDeadline(e))
		}
	}
}

// withLocalDeadline sets a request's deadline by this node's clock.
func (c *carrier) withLocalDeadline(e sendToPool) proto.Message {
	deadline := int64(0)
	if e.remaining > 0 {
		deadline = c.deps.Clock().Add(e.remaining).UnixMilli()
	}
	switch req := e.message.(type) {
	case *messages.GetCatalogue:
		req.DeadlineUnixMs = deadline
	case *messages.CallTool:
		req.DeadlineUnixMs = deadline
	}
	return e.message
}

// reply sends a message to a router, in chunks if it is large.
func (c *carrier) reply(ctx actor.Context, e reply) {
	answer, isAnswer := e.message.(*messages.Answered)
	if !isAnswer || e.to.address == ctx.Self().GetAddress() || proto.Size(answer) <= chunks.Size {
		ctx.Request(e.to.pid(), e.message)
		return
	}
	if c.outboxes[e.to] == nil {
		c.outboxes[e.to] = &routerOutbox{}
	}
	if slices.Contains(c.outboxes[e.to].Leaving(), answer.GetId()) {
		ctx.Request(e.to.pid(), &messages.Taken{Id: answer.GetId(), By: answer.GetBy()}) // the response is still being sent
		return
	}
	data, err := proto.Marshal(&messages.Parcel{Content: &messages.Parcel_Answered{Answered: answer}})
	if err != nil {
		c.deps.Logger.Error("cannot encode response", zap.Error(err))
		return
	}
	chunks, err := c.outboxes[e.to].PutFor(c.machine.tenantOf(answer.GetId()), answer.GetId(), data)
	if err != nil {
		c.deps.Logger.Warn("response not sent; keeping it until the peer retries", zap.Error(err))
		return
	}
	c.sendChunks(ctx, e.to.pid(), chunks)
	c.scheduleResend()
}

func (c *carrier) onPiece(ctx actor.Context, piece *messages.Piece) {
	sender := ctx.Sender()
	if sender == nil {
		return
	}
	from := routerOf(sender)
	if c.inboxes[from] == nil {
		c.inboxes[from] = &chunks.Inbox{}
	}
	ctx.Request(sender, &messages.PieceTaken{Whole: piece.GetWhole(), Index: piece.GetIndex()})
	whole, err := c.inboxes[from].Add(piece, c.deps.Clock())
	if err != nil {
		c.deps.Logger.Warn("dropped a message chunk", zap.Error(err))
	}
	if whole == nil {
		return
	}
	var parcel messages.Parcel
	if err := proto.Unmarshal(whole, &parcel); err != nil || parcel.GetCarry() == nil {
		c.deps.Logger.Warn("cannot decode chunked message", zap.Error(err))
		return
	}
	c.carry(ctx, parcel.GetCarry())
}

func (c *carrier) onPieceTaken(ctx actor.Context, taken *messages.PieceTaken) {
	sender := ctx.Sender()
	if sender == nil {
		return
	}
	if outbox := c.outboxes[routerOf(sender)]; outbox != nil {
		outbox.acknowledgedAt = c.deps.Clock()
		c.sendChunks(ctx, sender, outbox.Taken(taken.GetWhole(), taken.GetIndex()))
	}
}
