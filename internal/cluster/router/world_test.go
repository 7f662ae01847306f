package router_test

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/goleak"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"github.com/psych-systems/psych-go/internal/cluster/carrier"
	"github.com/psych-systems/psych-go/internal/cluster/router"
	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/messages"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	// fence is the time after which a stalled node considers its own lease expired. lease is the time after
	// which the other nodes consider it expired.
	fence = 6 * time.Second
	lease = 9 * time.Second
	// budget is every router's Deps.Budget.
	budget = 14 * time.Second
)

// world is a simulated cluster with real routers and carriers and fake pools. Its network serializes every
// message.
type world struct {
	t      testing.TB
	change func(*router.Deps, *carrier.Deps)
	// stale makes carriers decide ownership from their own member list, so two nodes may own one connection.
	stale bool

	mu     sync.Mutex
	chance *rand.Rand
	nodes  []*testNode
	at     map[string]*testNode
	// drops, doubles and panics are rates per thousand messages. delay is the maximum latency.
	drops, doubles, panics int
	delay                  time.Duration
	// panicked is true if actors may have panicked, so any node may have lost requests.
	panicked bool
	cut      map[[2]string]bool
	// maxWork is the longest that a pool takes to respond. tools is the list that pools return.
	maxWork time.Duration
	tools   []*messages.Tool
	scope   string
	etag    string
	// executed and carried record, by tool name, how often each call ran and which nodes it was sent to. Nodes
	// that were sent chunks are under "".
	executed map[string]int
	carried  map[string][]*testNode
	// watch, if not nil, sees each message, and drops it by returning false.
	watch func(from *testNode, to *actor.PID, message proto.Message) bool
	// faults holds the violated invariants.
	faults []string
}

// testNode is one instance of a node, from start to exit.
type testNode struct {
	world                         *world
	peer                          router.Peer
	system                        *actor.ActorSystem
	router, carrier, pool, client *actor.PID
	// view is the last member list that it received.
	view []router.Peer
	// lapsed is true if its lease has expired.
	member, dead, stalled, lapsed bool
	// downtime is the total time that it was stalled or partitioned. stalledAt is the start of its last stall.
	downtime  time.Duration
	stalledAt time.Time
	// held holds the actions that are deferred while it is stalled.
	held []func()
	// running holds its pool's calls.
	running map[string]func(cancelled bool)
	// received counts its pool's messages by type. responses holds what its client got.
	received  map[string]int
	senders   []*actor.PID
	responses map[string][]timedResponse
}

// timedResponse is a response and its arrival time.
type timedResponse struct {
	message proto.Message
	at      time.Time
}

func newWorld(t testing.TB, seed uint64, nodes int, change func(*router.Deps, *carrier.Deps)) *world {
	w := &world{
		t: t, change: change, chance: rand.New(rand.NewPCG(seed, 1)), at: map[string]*testNode{}, cut: map[[2]string]bool{},
		executed: map[string]int{}, carried: map[string][]*testNode{}, etag: "one", tools: []*messages.Tool{{Name: "find"}},
	}
	for i := range nodes {
		w.startNode(fmt.Sprint("n", i))
	}
	w.announceMembers()
	return w
}

func (w *world) fault(format string, what ...any) {
	w.faults = append(w.faults, fmt.Sprintf(format, what...))
}

// rollUnder returns a random number in [0, n). The world must be locked.
func (w *world) rollUnder(n int) int { return w.chance.IntN(n) }

func (w *world) startNode(address string) *testNode {
	l := &testNode{
		world: w, system: supervise.NewSystem(zap.NewNop()), member: true,
		running: map[string]func(bool){}, received: map[string]int{}, responses: map[string][]timedResponse{},
	}
	w.mu.Lock()
	l.peer = router.Peer{ID: fmt.Sprintf("%s-%d", address, len(w.nodes)), Node: address, Address: address}
	w.nodes = append(w.nodes, l)
	w.at[address] = l
	l.view = w.members()
	w.mu.Unlock()
	l.system.ProcessRegistry.Address = address
	l.system.ProcessRegistry.RegisterAddressResolver(func(*actor.PID) (actor.Process, bool) { return wire{l}, true })
	l.pool = l.spawn(actor.PropsFromFunc(l.fakePool), "pool")
	l.client = l.spawn(actor.PropsFromFunc(l.recordResponse), "client")
	routers := router.Deps{
		Locator: l, Pool: l.pool, Self: l.peer, Carrier: carrier.Name, Reached: func(string, bool) {}, Budget: budget,
		Clock: time.Now, Logger: zap.NewNop(), Middleware: []actor.ReceiverMiddleware{serveCensus, w.injectPanics},
	}
	carriers := carrier.Deps{
		Pool: l.pool, Self: l.peer.ID, Owns: l.owns, Valid: l.valid, Clock: time.Now, Logger: zap.NewNop(),
		Middleware: []actor.ReceiverMiddleware{w.injectPanics},
	}
	if w.change != nil {
		w.change(&routers, &carriers)
	}
	l.router = l.spawn(router.Props(routers), router.Name)
	l.carrier = l.spawn(carrier.Props(carriers), carrier.Name)
	return l
}

func (l *testNode) spawn(props *actor.Props, name string) *actor.PID {
	made, err := l.system.Root.SpawnNamed(props, name)
	if err != nil {
		l.world.t.Error(err)
	}
	return made
}

// injectPanics is middleware that panics before or after random messages.
func (w *world) injectPanics(next actor.ReceiverFunc) actor.ReceiverFunc {
	return func(ctx actor.ReceiverContext, envelope *actor.MessageEnvelope) {
		w.mu.Lock()
		roll, panics := w.rollUnder(2000), w.panics
		w.mu.Unlock()
		if roll < panics {
			panic("before")
		}
		next(ctx, envelope)
		if roll >= 2000-panics {
			panic("after")
		}
	}
}

// serveCensus is middleware that sends the router's Census to any channel it receives.
func serveCensus(next actor.ReceiverFunc) actor.ReceiverFunc {
	return func(ctx actor.ReceiverContext, envelope *actor.MessageEnvelope) {
		if reply, wanted := envelope.Message.(chan router.Census); wanted {
			reply <- router.CensusOf(ctx.(actor.Context).Actor())
			return
		}
		next(ctx, envelope)
	}
}

func (l *testNode) census() router.Census {
	reply := make(chan router.Census, 1)
	l.system.Root.Send(l.router, reply)
	return <-reply
}

func (l *testNode) valid() bool {
	l.world.mu.Lock()
	defer l.world.mu.Unlock()
	return !l.dead && !l.lapsed
}

// members returns the current members. The world must be locked.
func (w *world) members() []router.Peer {
	var members []router.Peer
	for _, one := range w.nodes {
		if one.member {
			members = append(members, one.peer)
		}
	}
	return members
}

// announceMembers sends every node the member list after a random delay.
func (w *world) announceMembers() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, one := range w.nodes {
		time.AfterFunc(time.Duration(w.rollUnder(300))*time.Millisecond, one.receiveMembers)
	}
}

func (l *testNode) receiveMembers() {
	w := l.world
	w.mu.Lock()
	defer w.mu.Unlock()
	if l.dead {
		return
	}
	if l.stalled {
		l.held = append(l.held, l.receiveMembers)
		return
	}
	before := l.view
	l.view = w.members()
	var ids []string
	for _, member := range l.view {
		ids = append(ids, member.ID)
	}
	l.system.Root.Send(l.router, router.MembersChanged{Peers: l.view})
	l.system.Root.Send(l.carrier, carrier.MembersChanged{IDs: ids})
	for tenant := range tenants {
		digest := digestOf(w.t, tenant)
		if ownerOf(digest, before).ID == l.peer.ID && ownerOf(digest, l.view).ID != l.peer.ID {
			l.system.Root.Send(l.router, router.Moved{Digest: digest})
			l.system.Root.Send(l.carrier, carrier.Disowned{Digest: digest})
		}
	}
}

// ownerOf picks a connection's owner by rendezvous hashing.
func ownerOf(digest string, among []router.Peer) router.Peer {
	var found router.Peer
	best := uint64(0)
	for _, one := range among {
		hash := fnv.New64a()
		_, _ = hash.Write([]byte(one.ID + "/" + digest))
		if sum := hash.Sum64(); found.ID == "" || sum > best {
			found, best = one, sum
		}
	}
	return found
}

func (l *testNode) owns(digest string) bool {
	l.world.mu.Lock()
	defer l.world.mu.Unlock()
	if l.world.stale {
		return ownerOf(digest, l.view).ID == l.peer.ID
	}
	return ownerOf(digest, l.world.members()).ID == l.peer.ID
}

// Locate implements [router.Locator] from the node's own member list, with random delays and failures.
func (l *testNode) Locate(ctx context.Context, digest string) (string, error) {
	w := l.world
	w.mu.Lock()
	wait := time.NewTimer(time.Duration(w.rollUnder(50)) * time.Millisecond)
	fails := w.rollUnder(1000) < w.drops
	found := ownerOf(digest, l.view).Address
	w.mu.Unlock()
	defer wait.Stop()
	select {
	case <-wait.C:
	case <-ctx.Done():
	}
	if fails {
		return "", errors.New("no node answers")
	}
	return found, nil
}

// wire is a node's link to the other nodes.
type wire struct{ from *testNode }

// SendUserMessage implements [actor.Process].
func (w wire) SendUserMessage(to *actor.PID, message any) {
	_, sent, sender := actor.UnwrapEnvelope(message)
	w.from.world.send(w.from, actor.NewPID(to.Address, to.Id), sent.(proto.Message), actor.NewPID(sender.GetAddress(), sender.GetId()))
}

// SendSystemMessage implements [actor.Process].
func (wire) SendSystemMessage(*actor.PID, any) {}

// Stop implements [actor.Process].
func (wire) Stop(*actor.PID) {}

// send passes a message through the simulated network.
func (w *world) send(from *testNode, to *actor.PID, message proto.Message, sender *actor.PID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if from.dead {
		return
	}
	if from.stalled {
		from.held = append(from.held, func() { w.send(from, to, message, sender) })
		return
	}
	if carry, ok := message.(*messages.Carry); ok && carry.GetCallTool() != nil {
		tool := carry.GetCallTool().GetTool()
		i := slices.IndexFunc(w.nodes, func(l *testNode) bool { return l.peer.ID == carry.GetTo() })
		w.carried[tool] = append(w.carried[tool], w.nodes[i])
	}
	if _, ok := message.(*messages.Piece); ok {
		for _, l := range w.nodes {
			if l.peer.Address == to.GetAddress() {
				w.carried[""] = append(w.carried[""], l)
			}
		}
	}
	if w.watch != nil && !w.watch(from, to, message) {
		return
	}
	data, err := proto.Marshal(message)
	if err != nil {
		w.fault("%T cannot be marshaled: %v", message, err)
		return
	}
	if len(data) > 256<<10 {
		w.fault("%T has %d bytes", message, len(data))
	}
	copies := 1
	if w.rollUnder(1000) < w.drops {
		copies--
	}
	if w.rollUnder(1000) < w.doubles {
		copies++
	}
	for range copies {
		wait := time.Duration(0)
		if w.delay > 0 {
			wait = time.Duration(w.rollUnder(int(w.delay)))
		}
		time.AfterFunc(wait, func() {
			arrived := message.ProtoReflect().New().Interface()
			if err := proto.Unmarshal(data, arrived); err != nil {
				panic(err)
			}
			w.arrive(from, to, arrived, sender)
		})
	}
}

func (w *world) arrive(from *testNode, to *actor.PID, message proto.Message, sender *actor.PID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	there := w.at[to.GetAddress()]
	if there == nil || there.dead || w.cut[pair(from.peer.Address, to.GetAddress())] {
		return
	}
	if there.stalled {
		there.held = append(there.held, func() { w.arrive(from, to, message, sender) })
		return
	}
	there.system.Root.RequestWithCustomSender(to, message, sender)
}

func pair(a, b string) [2]string { return [2]string{min(a, b), max(a, b)} }
