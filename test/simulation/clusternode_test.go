package simulation

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/cluster/membership"
	"github.com/psych-systems/psych-go/internal/cluster/router"
	"github.com/psych-systems/psych-go/internal/engine/testhook"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/model"
)

// node is one process of the cluster, from its start to its exit.
//
// A goroutine cannot be killed or frozen from outside. So a node that has exited loses the store, its links, its sockets and
// the model instead, and a paused node blocks at each of them and before each message of an actor.
type node struct {
	*process
	cluster *deployment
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
	const restartDelay = 2 * time.Second
	for d.startProcessOn(host) != nil {
		time.Sleep(restartDelay)
	}
}

func (d *deployment) startProcessOn(host string) error {
	n := &node{
		process: &process{world: d.world, name: d.unique(host + "#")},
		cluster: d,
		host:    host,
		exited:  make(chan struct{}),
		links:   map[string]*link{},
	}
	runtime, err := psych.New(n.options())
	if err != nil {
		n.log("%s cannot start: %v", n, err)
		n.locked(n.exit)
		return err
	}
	n.runtime = runtime
	n.log("%s has started", n)
	n.serving.Go(func() {
		if err := runtime.Serve(context.Background()); err != nil {
			n.violate(nodeStopsServing, "%s: %v", n, err)
		}
	})
	n.locked(func() { d.nodes = append(d.nodes, n) })
	return nil
}

func (n *node) options() psych.Options {
	encoder := zapcore.NewConsoleEncoder(zapcore.EncoderConfig{MessageKey: "message"})
	options := psych.Options{
		Model:            psych.UseModel(n),
		Egress:           harness.Loopback,
		Store:            nodeJournal{n.cluster.store, n},
		Logger:           zap.New(zapcore.NewCore(encoder, zapcore.AddSync(nodeLog{n}), zap.WarnLevel)),
		Approvals:        approval.Rules{Selectors: []string{"@destructive"}},
		TrustAnnotations: n.cluster.trustAnnotations,
		DrainTime:        pick(n.world, 0, 20*time.Second),
		Cluster: &psych.Cluster{
			Join:   n.join,
			Node:   n.host,
			Listen: n.address(),
			Leases: nodeLeases{n.cluster.leases.Open(), n},
		},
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

// shutDown drains a node and closes it. Once the faults have stopped, that must succeed.
func (n *node) shutDown() {
	mustSucceed := n.isCalm.Load()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	err := n.runtime.Close(ctx)
	n.log("%s has shut down: %v", n, err)
	if err != nil && mustSucceed {
		n.violate(runtimeStaysOpen, "%s: %v", n, err)
	}
	n.serving.Wait()
	n.locked(n.exit)
}

// exit disconnects a node from everything, permanently. The caller holds the lock.
func (n *node) exit() {
	close(n.exited)
	delete(n.cluster.listening, n.address())
	for _, socket := range n.sockets {
		socket.Close()
	}
}

// discard stops the goroutines of a node that has exited.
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

func (n *node) isPaused() bool { return n.has[pauses] && n.isDown(nodeOutage{fault: pauses, node: n}) }

// awaitRunning blocks while the node is paused. It fails if the node has exited.
func (n *node) awaitRunning() error {
	for n.isPaused() {
		time.Sleep(n.cluster.remaining(nodeOutage{fault: pauses, node: n}))
	}
	if n.hasExited() {
		return errExited
	}
	return nil
}

// middleware pauses the actors of one kind, and injects their panics.
func (n *node) middleware(panics fault) []actor.ReceiverMiddleware {
	// Package faults does not know every kind of actor. Here the kind only has to match the plan, so all of them use one name.
	disturb := n.disturbActor("pool", panics)
	return []actor.ReceiverMiddleware{func(next actor.ReceiverFunc) actor.ReceiverFunc {
		disturbed := disturb(next)
		return func(ctx actor.ReceiverContext, envelope *actor.MessageEnvelope) {
			n.awaitRunning() // after an exit, the actors keep running until discard has stopped them
			// A list of members is sent only once. The router saves it before it does anything that could panic, so an
			// injected panic must not lose it either.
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
	if err := errors.Join(n.awaitRunning(), ctx.Err()); err != nil {
		return model.Response{}, err
	}
	return harness.ScriptFollower{}.Generate(ctx, request, onText)
}

func (n *node) dialSocket(ctx context.Context, network, address string) (net.Conn, error) {
	if err := n.awaitRunning(); err != nil {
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
	defer s.n.awaitRunning() // data that arrives during a pause is returned only after it
	return s.Conn.Read(p)
}

func (s socket) Write(p []byte) (int, error) {
	if err := s.n.awaitRunning(); err != nil {
		return 0, err
	}
	s.n.checkMaySend(string(p))
	return s.Conn.Write(p)
}

// checkMaySend checks that a node still has its lease when it writes the first round of a call to a socket. A pause can come
// between the runtime's last check and that write, so a case with pauses is exempt.
func (n *node) checkMaySend(request string) {
	startsCall := strings.Contains(request, `"tools/call"`) && !strings.Contains(request, "requestState")
	if !startsCall || n.has[pauses] {
		return
	}
	members, _ := n.cluster.leases.Open().Members(context.Background()) // a store in memory does not fail
	self := n.member.Self().ID
	if !slices.ContainsFunc(members, func(m membership.Member) bool { return m.ID == self }) {
		n.violate(sentWithoutLease, "%s", n)
	}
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
