package simulation

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/faults"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/engine/targets"
	"github.com/psych-systems/psych-go/internal/engine/testhook"
)

// process is one instance of a real runtime. Requests go straight to its pool, so that no Run can hide a wrong response.
type process struct {
	*world
	name    string
	runtime *psych.Runtime
	targets *targets.Targets
	root    *actor.RootContext
	pool    *actor.PID
	// inbox is the sender of all requests to the pool.
	inbox *actor.PID
	// stopErasures ends the background work on erasures, and waits for it.
	stopErasures func()
	isClosed     atomic.Bool
}

func (p *process) String() string { return p.name }

func (w *world) startProcess() *process {
	p := &process{world: w, name: w.unique("process"), stopErasures: func() {}}
	options := psych.Options{
		Egress: egress.Policy{AllowCIDRs: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}, AllowHTTP: true},
		Store:  newRunJournal(w),
		Lease:  time.Hour, // no Run is executed, and renewals would take a third of the CPU time
		MCP: &psych.MCP{
			Secrets:      secrets{w},
			TokenStore:   flakyTokenStore{w.tokens, w},
			Redirect:     redirect{p},
			CatalogueTTL: w.listTTL,
			IdleClose:    w.idleClose,
		},
	}
	if w.has[fullPool] {
		options.MCP.MaxConnections = 2
		options.MCP.MaxConnectionsPerTenant = 2
	}
	poolStarted := make(chan struct{})
	middleware := testhook.Middleware{
		Pool:         []actor.ReceiverMiddleware{p.findPool(poolStarted), p.disturbActor("pool", poolPanics)},
		Connection:   []actor.ReceiverMiddleware{p.disturbActor("connection", connectionPanics, p.childStops()...)},
		Catalog:      []actor.ReceiverMiddleware{p.disturbActor("catalog", catalogPanics)},
		TokenRefresh: []actor.ReceiverMiddleware{p.disturbActor("tokenrefresh", tokenRefreshPanics)},
	}
	var err error
	p.runtime, err = psych.New(testhook.With(options, testhook.Settings{Dial: p.dial, Middleware: middleware}))
	if err != nil {
		w.t.Fatal(err)
	}
	<-poolStarted
	p.targets = bridge.Engine(p.runtime).Targets
	p.inbox = p.root.Spawn(actor.PropsFromFunc(w.receiveResponse))
	if w.has[erasure] {
		p.workOnErasures()
	}
	return p
}

// findPool returns middleware that records the pool's address, and then closes found.
func (p *process) findPool(found chan struct{}) actor.ReceiverMiddleware {
	return func(next actor.ReceiverFunc) actor.ReceiverFunc {
		return func(ctx actor.ReceiverContext, envelope *actor.MessageEnvelope) {
			if p.pool == nil {
				p.root = ctx.ActorSystem().Root
				p.pool = ctx.Self()
				close(found)
			}
			next(ctx, envelope)
		}
	}
}

// workOnErasures starts the part of [psych.Runtime.Serve] that helps with the erasures of other processes.
func (p *process) workOnErasures() {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { bridge.Engine(p.runtime).Data.Run(ctx) })
	p.stopErasures = func() {
		cancel()
		running.Wait()
	}
}

func (p *process) close() {
	p.isClosed.Store(true)
	p.stopErasures()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := p.runtime.Close(ctx); err != nil {
		p.violate(runtimeStaysOpen, "%s: %v", p, err)
	}
}

// dial reaches only the in-memory network.
func (p *process) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := p.network.Dial(ctx, network, address)
	if err == nil {
		p.locked(func() { p.senders[conn.LocalAddr().String()] = p })
	}
	return conn, err
}

// senderOf returns the process that has sent a request.
func (w *world) senderOf(r *http.Request) *process {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.senders[r.RemoteAddr]
}

// childStops returns the faults with which a connection's children stop.
func (p *process) childStops() (stops []faults.Option) {
	stop := func(child, message string, oneIn uint64) {
		stops = append(stops, faults.Fault{What: faults.KillChild, Where: "connection", On: message, When: faults.OneIn(oneIn), Child: child})
	}
	if p.has[stoppedCatalog] {
		stop("catalog", faults.Any, p.actorFaultRate)
	}
	if p.has[stoppedTokenRefresh] {
		stop("tokenrefresh", faults.Any, p.actorFaultRate)
		stop("tokenrefresh", "CallTool", 3) // the call may then get a 401 while there is no child
	}
	return stops
}

// disturbActor returns the middleware that injects the faults of one kind of actor, until the faults stop.
func (p *process) disturbActor(kind string, panics fault, planned ...faults.Option) actor.ReceiverMiddleware {
	planned = append(planned, faults.Seed(p.rng.Uint64()|1))
	if p.has[panics] {
		for _, what := range []faults.What{faults.PanicBefore, faults.PanicAfter} {
			planned = append(planned, faults.Fault{What: what, Where: kind, On: faults.Any, When: faults.OneIn(p.actorFaultRate)})
		}
	}
	plan := faults.New(p.t, planned...).Receive(kind)
	return func(next actor.ReceiverFunc) actor.ReceiverFunc {
		watched := p.reportPanics(next)
		faulty := watched
		for _, inject := range plan {
			faulty = inject(faulty)
		}
		return func(ctx actor.ReceiverContext, envelope *actor.MessageEnvelope) {
			if stopped, ok := envelope.Message.(*actor.Terminated); ok {
				p.log("%s: %s has stopped", p, shortName(stopped.Who))
			}
			if p.isCalm.Load() {
				watched(ctx, envelope)
				return
			}
			if p.sometimes(slowActors, 4) {
				time.Sleep(p.upTo(3 * time.Millisecond))
			}
			defer onPanic(func(any) {
				p.count("injected panics")
				p.log("%s: %s panics on %T", p, shortName(ctx.Self()), envelope.Message)
			})
			faulty(ctx, envelope)
		}
	}
}

// reportPanics wraps an actor's Receive, inside the injected faults. A panic there is the actor's own.
func (p *process) reportPanics(receive actor.ReceiverFunc) actor.ReceiverFunc {
	return func(ctx actor.ReceiverContext, envelope *actor.MessageEnvelope) {
		defer onPanic(func(reason any) { p.violate(actorPanics, "%s: %s: %v", p, shortName(ctx.Self()), reason) })
		receive(ctx, envelope)
	}
}

// onPanic reports a panic, and lets it continue. It must be deferred.
func onPanic(report func(reason any)) {
	if reason := recover(); reason != nil {
		report(reason)
		panic(reason)
	}
}

// shortName returns an actor's name, with only the start of its connection's digest.
func shortName(pid *actor.PID) string {
	_, rest, isConnection := strings.Cut(pid.GetId(), "/connection/")
	if !isConnection {
		return "actor " + pid.GetId()
	}
	digest, child, _ := strings.Cut(rest, "/")
	return strings.TrimSpace(fmt.Sprintf("connection %.6s %s", digest, child))
}
