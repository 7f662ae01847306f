package live

import (
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/psych-systems/psych-go/internal/base/async"
	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/messages"
)

// RelayName is the name of the relay actor on every node.
const RelayName = "events"

const renewInterval = 2 * time.Second

// RelayDeps are the dependencies of the relay actor. None of the functions may block.
type RelayDeps struct {
	Hub *Hub
	// Peers returns the addresses of the other nodes that have a relay.
	Peers func() []string
	// QuerySlot calls report with true if this node executes a Run or is claiming it, and otherwise with false.
	QuerySlot func(id string, report func(hasSlot bool))
	// OnPeerWatch is called with a Run's ID when another node starts to watch that Run, and has no slot for it.
	OnPeerWatch func(id string)
	Watch       supervise.Watch
}

// RelayProps returns the props of the relay actor, which exchanges the streamed text and progress of Runs with the
// other nodes. A client can thus watch a Run on a node that does not execute it.
func RelayProps(deps RelayDeps) *actor.Props {
	return actor.PropsFromProducer(func() actor.Actor { return &relay{deps: deps} },
		actor.WithGuardian(supervise.Guardian(RelayName, deps.Watch)),
		actor.WithReceiverMiddleware(supervise.ConfirmsRestarts, supervise.StopsForGood()))
}

type relay struct {
	deps     RelayDeps
	exchange exchange
	timers   *async.Group
}

type (
	watchStarted struct {
		id      string
		hasSlot bool
	}
	renewalDue struct{}
)

// Receive implements [actor.Actor].
func (r *relay) Receive(ctx actor.Context) {
	switch message := ctx.Message().(type) {
	case *actor.Started:
		r.start(ctx)
	case *actor.Restarting, *actor.Stopping:
		r.deps.Hub.onWatch.Store(nil)
		r.timers.Close()
		for key := range r.exchange.watches {
			r.exchange.drop(key)
		}
	case watchStarted:
		r.exchange.request(message.id, message.hasSlot, r.deps.Peers()...)
	case watchKey:
		r.exchange.respond(message)
	case *messages.WatchRun:
		if peer := ctx.Sender(); peer != nil && r.exchange.onRequest(peer.GetAddress(), message) {
			r.deps.OnPeerWatch(message.GetRunId())
		}
	case *messages.RunUpdate:
		if peer := ctx.Sender(); peer != nil {
			r.exchange.onUpdate(peer.GetAddress(), message)
		}
	case *async.Done:
		if _, current := r.timers.Take(message); current {
			r.renew()
		}
	}
}

func (r *relay) start(ctx actor.Context) {
	root := ctx.ActorSystem().Root
	self := ctx.Self()
	r.timers = async.NewGroup(ctx, 1)
	r.exchange = exchange{
		hub:     r.deps.Hub,
		watches: map[watchKey]*peerWatch{},
		send:    func(peer string, message any) { ctx.Request(actor.NewPID(peer, RelayName), message) },
		wake:    func(key watchKey) { root.Send(self, key) },
	}
	announce := func(id string) {
		r.deps.QuerySlot(id, func(hasSlot bool) { root.Send(self, watchStarted{id, hasSlot}) })
	}
	r.deps.Hub.onWatch.Store(&announce)
	r.renew()
}

func (r *relay) renew() {
	r.timers.After(renewInterval, renewalDue{})
	r.exchange.renew(r.deps.Peers())
}
