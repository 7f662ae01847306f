package router

import (
	"maps"
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/async"
	"github.com/psych-systems/psych-go/internal/cluster/chunks"
	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/messages"
)

// Props returns the props of a node's router. They must be used for only one actor. Requests for other nodes
// wait until the router has received MembersChanged.
func Props(deps Deps) *actor.Props {
	deps = deps.withDefaults()
	members := &[]Peer{deps.Self}
	return supervise.Answering(deps.Logger, deps.Delivery, func(ledger *supervise.Ledger) supervise.Answerer {
		return &router{deps: deps, ledger: ledger, members: members}
	}, actor.WithGuardian(supervise.Guardian(supervise.Router, supervise.Watch{Logger: deps.Logger, Observe: deps.Observe})), actor.WithReceiverMiddleware(deps.Middleware...))
}

// router runs a machine as an actor and applies its effects.
type router struct {
	deps    Deps
	ledger  *supervise.Ledger
	machine *machine
	work    *async.Group
	lookups lookups
	// ticked is the time of the last tick, and resent that of the last search for lost chunks.
	ticked, resent time.Time
	// members is the latest member list. It survives restarts.
	members *[]Peer
	// outboxes and inboxes hold the chunked messages to and from each node, by address.
	outboxes map[string]*chunks.Outbox
	inboxes  map[string]*chunks.Inbox
}

const (
	// sweepInterval is how often stalled chunked messages are dropped.
	sweepInterval = 5 * time.Second
)

// Messages that the router sends to itself.
type (
	located struct {
		digest, tenant, address string
		err                     error
		// counted means that the lookup is in lookups.pending.
		counted bool
	}
	locateDue struct{ digest, tenant string }
	tick      struct{}
	sweepDue  struct{}
)

// Receive implements [actor.Actor].
func (r *router) Receive(ctx actor.Context) {
	switch message := ctx.Message().(type) {
	case *actor.Started:
		r.start(ctx)
	case *messages.GetCatalogue:
		r.routeRequest(ctx, message, message.GetTarget())
	case *messages.CallTool:
		r.routeRequest(ctx, message, message.GetTarget())
	case *messages.ListConnections:
		r.apply(ctx, r.machine.onGather(supervise.NameOf(ctx.Sender(), message), message, r.deps.Clock()))
	case *messages.Disconnect:
		r.apply(ctx, r.machine.onGather(supervise.NameOf(ctx.Sender(), message), message, r.deps.Clock()))
	case *messages.CancelCall:
		r.apply(ctx, r.machine.onCancel(askedBy(ctx.Sender(), message.GetCallId()), message))
	case *messages.ReleaseSession:
		r.release(ctx, message)
	case *messages.CallProgress:
		r.forwardProgress(ctx, message)
	case *messages.Taken:
		r.machine.onAccepted(message.GetId(), r.deps.Clock())
	case *messages.Refused:
		r.apply(ctx, r.machine.onRefused(message, r.deps.Clock()))
	case *messages.Answered:
		r.onAnswered(ctx, message)
	case *messages.Heard:
		r.apply(ctx, r.machine.onHeard(message.GetBy(), r.deps.Clock()))
	case *messages.Piece:
		r.onPiece(ctx, message)
	case *messages.PieceTaken:
		r.onPieceTaken(ctx, message)
	case MembersChanged:
		r.onMembers(ctx, message)
	case Moved:
		r.machine.onMoved(message.Digest)
	case Unreachable:
		r.apply(ctx, r.machine.onUnreachable(message.Address, r.deps.Clock()))
	case *async.Done:
		if own, current := r.work.Take(message); current {
			r.receiveOwn(ctx, own)
		}
	}
}

func (r *router) receiveOwn(ctx actor.Context, own any) {
	switch message := own.(type) {
	case located:
		if message.counted {
			r.lookups.pending.Add(message.tenant, -1)
		}
		r.apply(ctx, r.machine.onLocated(message.digest, message.address, message.err, r.deps.Clock()))
	case locateDue:
		r.locate(message.digest, message.tenant)
	case tick:
		r.tick(ctx)
	case sweepDue:
		r.sweep(ctx)
	}
}

func (r *router) tick(ctx actor.Context) {
	now := r.deps.Clock()
	if now.Sub(r.ticked) > silenceTimeout {
		r.machine.onResumed(now)
	}
	r.ticked = now
	for _, outbox := range r.outboxes {
		for _, id := range outbox.Leaving() {
			r.machine.onProgress(id, now) // do not inquire about a request that is still being sent
		}
	}
	if now.Sub(r.resent) >= chunks.ResendInterval {
		r.resent = now
		for destination, outbox := range r.outboxes {
			r.sendChunks(ctx, r.carrier(destination), outbox.Resend(r.machine.isOpen))
		}
	}
	r.apply(ctx, r.machine.onTick(now))
	r.work.After(tickInterval, tick{})
}

// sweep drops the chunked messages that are stalled or no longer needed.
func (r *router) sweep(ctx actor.Context) {
	now := r.deps.Clock()
	for from, inbox := range r.inboxes {
		inbox.Sweep(now)
		if inbox.Empty() {
			delete(r.inboxes, from)
		}
	}
	for destination, outbox := range r.outboxes {
		r.sendChunks(ctx, r.carrier(destination), outbox.Sweep(r.machine.isOpen))
		if outbox.Empty() {
			delete(r.outboxes, destination)
		}
	}
	r.work.After(sweepInterval, sweepDue{})
}

func (r *router) sendChunks(ctx actor.Context, destination *actor.PID, chunks []*messages.Piece) {
	for _, piece := range chunks {
		ctx.Request(destination, piece)
	}
}

func (r *router) start(ctx actor.Context) {
	r.machine = newMachine(r.deps)
	r.ticked = r.deps.Clock()
	r.work = async.NewGroup(ctx, maxPendingLookups)
	r.lookups = newLookups()
	r.outboxes = map[string]*chunks.Outbox{}
	r.inboxes = map[string]*chunks.Inbox{}
	r.machine.onMembers(*r.members, r.deps.Clock())
	r.work.After(tickInterval, tick{})
	r.work.After(sweepInterval, sweepDue{})
}

// End implements [supervise.Answerer].
func (r *router) End(ctx actor.Context) {
	if r.work == nil {
		return
	}
	r.work.Close()
	why := failure.New(failure.KindMcpServerUnreachable, "the connection was closed", messages.ErrOwnFault)
	r.ledger.Settle(ctx, why, func(asked supervise.Asked) any { return r.machine.onEnd(asked) })
}

// askedBy identifies a request by its sender and ID.
func askedBy(sender *actor.PID, id string) supervise.Asked {
	return supervise.Asked{Address: sender.GetAddress(), Asker: sender.GetId(), ID: id}
}

func (r *router) routeRequest(ctx actor.Context, message messages.Question, target *messages.Target) {
	asked := supervise.NameOf(ctx.Sender(), message)
	key, err := messages.PoolKeyOf(target.GetKey())
	if err != nil {
		r.ledger.Fail(ctx, asked, err)
		return
	}
	r.apply(ctx, r.machine.onRequest(asked, key.Digest(), message, r.deps.Clock()))
}

func (r *router) release(ctx actor.Context, message *messages.ReleaseSession) {
	key, err := messages.PoolKeyOf(message.GetTarget().GetKey())
	if err != nil {
		r.deps.Logger.Warn("dropped a message with an invalid pool key", zap.Error(err))
		return
	}
	r.apply(ctx, r.machine.onRelease(askedBy(ctx.Sender(), ""), key.Digest(), message, r.deps.Clock()))
}

func (r *router) onMembers(ctx actor.Context, changed MembersChanged) {
	*r.members = changed.Peers
	r.apply(ctx, r.machine.onMembers(changed.Peers, r.deps.Clock()))
	isGone := func(address string) bool { return r.machine.at(address) == nil }
	maps.DeleteFunc(r.outboxes, func(address string, _ *chunks.Outbox) bool { return isGone(address) })
	maps.DeleteFunc(r.inboxes, func(address string, _ *chunks.Inbox) bool { return isGone(address) })
}

func (r *router) apply(ctx actor.Context, effects []effect) {
	for _, effect := range effects {
		switch e := effect.(type) {
		case locate:
			r.locateAfter(e)
		case forward:
			r.ledger.Forward(ctx, e.asked, r.deps.Pool)
		case notify:
			ctx.RequestWithCustomSender(r.deps.Pool, e.message, actor.NewPID(e.asked.Address, e.asked.Asker))
		case sendMessage:
			ctx.Request(r.carrier(e.to.Address), e.message)
		case sendRequest:
			r.send(ctx, e)
		case reached:
			r.deps.Reached(e.id, e.ok)
		case respond:
			r.ledger.Answer(ctx, e.asked, e.response)
		case reject:
			r.ledger.Fail(ctx, e.asked, e.why)
		}
	}
}

func (r *router) carrier(address string) *actor.PID { return actor.NewPID(address, r.deps.Carrier) }

// send sends a request, in chunks if it is large.
func (r *router) send(ctx actor.Context, e sendRequest) {
	carrier := r.carrier(e.to.Address)
	if e.to.Address == ctx.Self().GetAddress() || proto.Size(e.carry) <= chunks.Size {
		ctx.Request(carrier, e.carry)
		return
	}
	data, err := proto.Marshal(&messages.Parcel{Content: &messages.Parcel_Carry{Carry: e.carry}})
	if err == nil {
		if r.outboxes[e.to.Address] == nil {
			r.outboxes[e.to.Address] = &chunks.Outbox{}
		}
		var chunks []*messages.Piece
		if chunks, err = r.outboxes[e.to.Address].PutFor(r.machine.open[e.carry.GetId()].tenant(), e.carry.GetId(), data); err == nil {
			r.sendChunks(ctx, carrier, chunks)
			return
		}
	}
	r.deps.Logger.Warn("cannot forward request", zap.Error(err))
	r.apply(ctx, r.machine.onRefused(&messages.Refused{
		Id:     e.carry.GetId(),
		By:     e.carry.GetTo(),
		Reason: messages.Refused_REASON_BUSY,
	}, r.deps.Clock()))
}

func (r *router) forwardProgress(ctx actor.Context, progress *messages.CallProgress) {
	if call, open := r.machine.open[progress.GetCallId()]; open {
		if progress.GetResultWaits() {
			call.deadline = time.Time{} // the Run cancels the call at its own deadline
		}
		progress = proto.CloneOf(progress)
		progress.CallId = call.asked.ID
		ctx.Send(actor.NewPID(call.asked.Address, call.asked.Asker), progress)
	}
}

// onAnswered delivers a response. A large result is acknowledged only once its Run has recorded it. Until then
// the result counts against the sending node's memory budget, which slows down a node that produces results
// faster than the journal can store them.
func (r *router) onAnswered(ctx actor.Context, answered *messages.Answered) {
	const large = 64 << 10
	result := answered.GetCallDone().GetResult()
	delayed := r.deps.Memory != nil && r.machine.isOpen(answered.GetId()) && proto.Size(result) > large
	effects := slices.DeleteFunc(r.machine.onAnswered(answered, r.deps.Clock()), func(effect effect) bool {
		settled, ok := effect.(sendMessage)
		if ok && delayed {
			root := ctx.ActorSystem().Root
			carrier := r.carrier(settled.to.Address)
			r.deps.Memory.HandOff(result, func() { root.Send(carrier, settled.message) })
		}
		return ok && delayed
	})
	r.apply(ctx, effects)
}

func (r *router) onPiece(ctx actor.Context, piece *messages.Piece) {
	from := ctx.Sender()
	if from == nil || r.machine.at(from.GetAddress()) == nil {
		return
	}
	if r.inboxes[from.GetAddress()] == nil {
		r.inboxes[from.GetAddress()] = &chunks.Inbox{}
	}
	ctx.Request(from, &messages.PieceTaken{Whole: piece.GetWhole(), Index: piece.GetIndex()})
	r.machine.onProgress(piece.GetWhole(), r.deps.Clock())
	whole, err := r.inboxes[from.GetAddress()].Add(piece, r.deps.Clock())
	if err != nil {
		r.deps.Logger.Warn("dropped a message chunk", zap.Error(err))
	}
	if whole == nil {
		return
	}
	var parcel messages.Parcel
	if err := proto.Unmarshal(whole, &parcel); err != nil || parcel.GetAnswered() == nil {
		r.deps.Logger.Warn("cannot decode chunked message", zap.Error(err))
		return
	}
	r.onAnswered(ctx, parcel.GetAnswered())
}

func (r *router) onPieceTaken(ctx actor.Context, taken *messages.PieceTaken) {
	from := ctx.Sender()
	if from == nil || r.outboxes[from.GetAddress()] == nil {
		return
	}
	r.machine.onProgress(taken.GetWhole(), r.deps.Clock())
	r.sendChunks(ctx, from, r.outboxes[from.GetAddress()].Taken(taken.GetWhole(), taken.GetIndex()))
}
