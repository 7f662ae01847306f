//go:build !quick

package simulation

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/actors/router"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/engine/testhook"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/test/internal/harness"
)

// node is one process of the cluster, from its start to its exit.
//
// A goroutine cannot be killed or frozen from outside. So a node that has exited loses the store, its links, its sockets and
// the model instead, and a paused node blocks at each of them and before each message of an actor.
type node struct {
	*process
	d *deployment
	// host is the node's name in the cluster, which its successor may use again.
	host   string
	exited chan struct{}
	// serving tracks the call of Serve.
	serving sync.WaitGroup

	// The world's lock guards the remaining fields.
	member  *member
	sockets []net.Conn
	// links holds the open link to each peer, by address.
	links map[string]*link
}

var errExited = errors.New("the simulated process has exited")

// startNode starts processes until one has joined the cluster, as a service manager would.
func (d *deployment) startNode(host string) {
	for ; ; time.Sleep(2 * time.Second) {
		n := &node{
			process: &process{world: d.world, name: d.unique(host + "#")},
			d:       d,
			host:    host,
			exited:  make(chan struct{}),
			links:   map[string]*link{},
		}
		var err error
		if n.runtime, err = psych.New(n.options()); err != nil {
			n.log("%s cannot start: %v", n, err)
			n.locked(n.exit)
			continue
		}
		n.log("%s has started", n)
		n.serving.Go(func() {
			if err := n.runtime.Serve(context.Background()); err != nil {
				n.violate(nodeGivesUp, "%s: %v", n, err)
			}
		})
		n.locked(func() { d.nodes = append(d.nodes, n) })
		return
	}
}

func (n *node) options() psych.Options {
	encoder := zapcore.NewConsoleEncoder(zapcore.EncoderConfig{MessageKey: "message"})
	options := psych.Options{
		Model:            psych.UseModel(n),
		Egress:           harness.Loopback,
		Store:            nodeJournal{n.d.store, n},
		Logger:           zap.New(zapcore.NewCore(encoder, zapcore.AddSync(nodeLog{n}), zap.WarnLevel)),
		Approvals:        approval.Rules{Selectors: []string{"@destructive"}},
		TrustAnnotations: n.d.trustAnnotations,
		DrainTime:        pick(n.world, 0, 20*time.Second),
		Cluster:          &psych.Cluster{Join: n.join, Node: n.host, Listen: n.address(), Leases: nodeLeases{n.d.leases.Open(), n}},
		MCP: &psych.MCP{
			Secrets:      secrets{n.world},
			TokenStore:   nodeTokens{n.tokens, n},
			Redirect:     redirect{n.process},
			CatalogueTTL: n.listTTL,
			IdleClose:    n.idleClose,
		},
	}
	if n.has[fewSlots] {
		options.MaxRuns = 6
	}
	return testhook.With(options, testhook.Settings{Dial: n.dialSocket, Middleware: testhook.Middleware{
		Pool:         n.middleware(poolPanics),
		Connection:   n.middleware(connectionPanics),
		Catalog:      n.middleware(catalogPanics),
		TokenRefresh: n.middleware(tokenRefreshPanics),
		Runs:         n.middleware(runsPanics),
		Run:          n.middleware(runPanics),
		Scheduler:    n.middleware(schedulerPanics),
		Router:       n.middleware(routerPanics),
		Carrier:      n.middleware(carrierPanics),
	}})
}

func (n *node) address() string { return n.host + ":7701" }

// shutDown closes a node in order.
func (n *node) shutDown() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	err := n.runtime.Close(ctx)
	n.log("%s has shut down: %v", n, err)
	n.serving.Wait()
	n.locked(n.exit)
}

// exit cuts a node off for ever. The caller holds the lock.
func (n *node) exit() {
	close(n.exited)
	delete(n.d.listening, n.address())
	for _, socket := range n.sockets {
		socket.Close()
	}
}

// discard ends the goroutines of a node that has exited.
func (n *node) discard() {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	n.runtime.Close(ctx)
	n.serving.Wait()
}

func (n *node) hasExited() bool {
	select {
	case <-n.exited:
		return true
	default:
		return false
	}
}

func (n *node) isPaused() bool { return n.isDown(outage{pauses, n, nil}) }

// resume blocks while the node is paused. It fails if the node has exited.
func (n *node) resume() error {
	for n.has[pauses] && n.isPaused() {
		time.Sleep(n.d.remaining(outage{pauses, n, nil}))
	}
	if n.hasExited() {
		return errExited
	}
	return nil
}

// middleware pauses the actors of one kind, and injects their panics.
func (n *node) middleware(panics fault) []actor.ReceiverMiddleware {
	disturb := n.disturbActor("pool", panics) // the kind is only a name here, and package faults accepts no router
	return []actor.ReceiverMiddleware{func(next actor.ReceiverFunc) actor.ReceiverFunc {
		disturbed := disturb(next)
		return func(ctx actor.ReceiverContext, envelope *actor.MessageEnvelope) {
			n.resume() // after an exit, the actors keep running until discard has stopped them
			// The router saves a list of members before it does anything that could panic, and no one would send it again.
			if _, isList := envelope.Message.(router.MembersChanged); isList {
				next(ctx, envelope)
				return
			}
			disturbed(ctx, envelope)
		}
	}}
}

// Generate implements [model.Port].
func (n *node) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	time.Sleep(n.upTo(pick(n.world, 50*time.Millisecond, time.Second)))
	if err := errors.Join(n.resume(), ctx.Err()); err != nil {
		return model.Response{}, err
	}
	return harness.ScriptFollower{}.Generate(ctx, request, onText)
}

func (n *node) dialSocket(ctx context.Context, network, address string) (net.Conn, error) {
	if err := n.resume(); err != nil {
		return nil, err
	}
	conn, err := n.dial(ctx, network, address)
	if err != nil {
		return nil, err
	}
	n.locked(func() { n.sockets = append(n.sockets, conn) })
	return socket{conn, n}, nil
}

// socket is a node's connection to a server or the issuer.
type socket struct {
	net.Conn
	n *node
}

func (s socket) Read(p []byte) (int, error) {
	defer s.n.resume()
	return s.Conn.Read(p)
}

func (s socket) Write(p []byte) (int, error) {
	if err := s.n.resume(); err != nil {
		return 0, err
	}
	s.n.checkMaySend(string(p))
	return s.Conn.Write(p)
}

// nodeLog adds a node's warnings and errors to the trace.
type nodeLog struct{ n *node }

func (l nodeLog) Write(line []byte) (int, error) {
	text := strings.TrimSpace(string(line))
	switch {
	case strings.HasPrefix(text, "illegal transition"):
		l.n.violate(actorPanics, "%s: %s", l.n, text)
	case !l.n.hasExited():
		l.n.log("%s logs: %.180s", l.n, text)
	}
	return len(line), nil
}
