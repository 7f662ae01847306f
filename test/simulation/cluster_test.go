//go:build !quick

package simulation

import (
	"slices"
	"sync"
	"testing"
	"time"

	membershipmemory "github.com/psych-systems/psych-go/cluster/membership/memory"
	journalmemory "github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/spec"
)

func TestClusterSimulation(t *testing.T) {
	simulation{
		target:  "simulate-cluster",
		faults:  slices.Concat(routineClusterFaults, severeClusterFaults),
		routine: routineClusterFaults,
		play:    func(w *world) { newDeployment(w).play() },
	}.run(t)
}

// The faults that only a cluster has. It shares the others with the simulation of the pool.
const (
	joins fault = "joins"
	// A node shuts down in order, and another process takes its place.
	drains       fault = "drains"
	slowLinks    fault = "slow links"
	largeResults fault = "large results"
	fewSlots     fault = "few slots"
	// The store delivers no notifications, as behind PgBouncer.
	polling fault = "polling"

	// A process dies. Its sockets are reset, or they go silent as if the machine had lost power.
	kills  fault = "kills"
	pauses fault = "pauses"
	// A node reaches no other node, or all but one. It still reaches the store and the servers.
	cutFromPeers fault = "cut from peers"
	cutFromStore fault = "cut from store"
	// A link closes, and loses the messages that it has not delivered.
	brokenLinks fault = "broken links"
	// A write to the store fails, but commits a few seconds later.
	lateCommits fault = "late commits"

	runPanics       fault = "run panics"
	runsPanics      fault = "runs panics"
	schedulerPanics fault = "scheduler panics"
	routerPanics    fault = "router panics"
	carrierPanics   fault = "carrier panics"
)

var (
	routineClusterFaults = []fault{joins, drains, slowLinks, largeResults, fewSlots, polling, slowActors, slowStore, slowServer}
	// The loss of a node is what the other simulations cannot show, so the lists have each way to lose one three times.
	nodeLosses          = slices.Repeat([]fault{kills, pauses, cutFromPeers, cutFromStore}, 3)
	severeClusterFaults = slices.Concat(nodeLosses, []fault{
		brokenLinks, storeDown, storeErrors, lostStoreResponse, lateCommits,
		runPanics, runsPanics, schedulerPanics, routerPanics, carrierPanics, poolPanics, connectionPanics,
		earlyExpiry, revocations, slowIssuer, lostSessions, serverDown, serverErrors, hangingServer, lostResponse,
		rejectedRounds, rejectedRounds, cancellations,
	})
	// clusterEvents lists the faults that [deployment.inject] applies. The others occur while an operation is handled.
	clusterEvents = slices.Concat(nodeLosses, []fault{
		joins, drains, brokenLinks, storeDown, serverDown, earlyExpiry, revocations, lostSessions,
	})
)

// deployment is one case of the cluster's simulation.
type deployment struct {
	*world
	store            *journalmemory.Store
	leases           *membershipmemory.Cluster
	agent            spec.Version
	trustAnnotations bool
	// cues receives a node that is in the middle of a call. A fault that follows a cue is more likely to find a mistake.
	cues chan *node
	// operations tracks the starts and shutdowns of nodes.
	operations sync.WaitGroup

	// The world's lock guards the remaining fields.

	// nodes holds the nodes that accept requests, and listening those that accept links, by address.
	nodes     []*node
	listening map[string]*node
	// listeners holds the function with which each node receives the store's notifications.
	listeners map[*node]func(payload string)
	// calls holds the calls of all scripts by the ID in their arguments, and histories every stored Run.
	calls     map[string]*scriptedCall
	histories map[string]*history
}

func newDeployment(w *world) *deployment {
	d := &deployment{
		world:            w,
		store:            journalmemory.New(0),
		leases:           membershipmemory.New(),
		trustAnnotations: !w.oneIn(4),
		cues:             make(chan *node),
		listening:        map[string]*node{},
		listeners:        map[*node]func(string){},
		calls:            map[string]*scriptedCall{},
		histories:        map[string]*history{},
	}
	w.countsExcusable = true
	w.actorFaultRate *= 3 // the scheduler and the router also get several ticks per second
	for _, s := range w.servers {
		s.tools = d
		s.callTime = pick(w, 0, time.Second, 3*time.Second, 3*time.Second) // so that a fault finds calls in flight
		// HTTP+SSE carries its responses on the stream, so a server that ends the stream would cause unknown outcomes.
		s.endsStreams = s.endsStreams && s.revision != revisionSSE
	}
	d.agent = d.defineAgent()
	d.log("trust_annotations is %t", d.trustAnnotations)
	return d
}

// play starts Runs and injects faults in turn. It then stops the faults, and checks how the cluster recovers and closes.
func (d *deployment) play() {
	for range pick(d.world, 2, 3, 3) {
		d.operations.Go(func() { d.startNode(d.unique("node")) })
	}
	d.operations.Wait()

	var users sync.WaitGroup
	for range pick(d.world, 2, 3, 5) {
		for range pick(d.world, 1, 3, 6) {
			users.Go(func() { d.converse(d.anyUser()) })
		}
		time.Sleep(d.upTo(4 * time.Second))
		d.inject(d.awaitVictim(d.upTo(3 * time.Second)))
		if d.oneIn(2) { // the second fault may disturb the recovery from the first
			time.Sleep(d.upTo(pick(d.world, time.Millisecond, 10*time.Second)))
			d.inject(d.anyNode())
		}
		time.Sleep(d.upTo(pick(d.world, time.Second, 15*time.Second)))
	}
	time.Sleep(d.longestOutage())
	d.isCalm.Store(true)
	d.log("the faults stop")

	d.checkRunsFinish(&users)
	d.operations.Wait()
	for _, n := range d.nodes {
		d.processes = append(d.processes, n.process)
	}
	if d.idleClose < time.Minute { // waiting for a longer time would take most of the case's CPU
		d.checkLeaks()
	}
	for _, n := range slices.Clone(d.nodes) {
		d.operations.Go(n.shutDown)
	}
	d.operations.Wait()
	d.checkOutcomes()
}

// cue offers a node as the victim of the next fault. It does not block.
func (d *deployment) cue(n *node) {
	if d.oneIn(2) {
		return
	}
	select {
	case d.cues <- n:
	default:
	}
}

// awaitVictim waits for a cue until a timeout, and usually returns its node.
func (d *deployment) awaitVictim(timeout time.Duration) *node {
	select {
	case n := <-d.cues:
		if !d.oneIn(3) {
			return n
		}
	case <-time.After(timeout):
	}
	return d.anyNode()
}

// anyNode returns a node that accepts requests. If there is none, it waits for one.
func (d *deployment) anyNode() (n *node) {
	for ; ; time.Sleep(time.Second) {
		d.locked(func() {
			if len(d.nodes) > 0 {
				n = pick(d.world, d.nodes...)
			}
		})
		if n != nil {
			return n
		}
	}
}

// outage is a key of world.downUntil, for a fault of one node. peer is nil unless the node is cut from only that peer.
type outage struct {
	fault      fault
	node, peer *node
}

// inject applies one of the case's events, unless it has none or the node is already stopping.
func (d *deployment) inject(n *node) {
	possible := slices.DeleteFunc(slices.Clone(clusterEvents), func(one fault) bool { return !d.has[one] })
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(possible) == 0 || !slices.Contains(d.nodes, n) {
		return
	}
	event := pick(d.world, possible...)
	// A node is fenced after 6 s, loses its connections after 9 s and its Runs after 10 s. A router waits for it for 18 s.
	duration := d.upTo(pick(d.world, 3*time.Second, 15*time.Second, 30*time.Second, 30*time.Second))
	until := time.Now().Add(duration)
	d.count("faults")
	d.log("FAULT: %s (%s, %s)", event, n, duration.Round(time.Millisecond))
	switch event {
	case joins:
		if len(d.listening) < 4 {
			d.operations.Go(func() { d.startNode(d.unique("node")) })
		}
	case drains:
		d.replace(n, n.shutDown, duration)
	case kills:
		if d.oneIn(2) {
			d.downUntil[outage{cutFromPeers, n, nil}] = until
		}
		n.exit()
		d.replace(n, n.discard, duration)
	case pauses, cutFromStore:
		d.downUntil[outage{event, n, nil}] = until
	case cutFromPeers:
		d.downUntil[outage{event, n, pick(d.world, nil, pick(d.world, d.nodes...))}] = until
	case brokenLinks:
		n.breakLinks()
	case storeDown:
		d.downUntil[storeDown] = until
	case serverDown:
		d.downUntil[pick(d.world, d.servers...)] = until
	case earlyExpiry:
		for _, token := range d.issuer.accessTokens {
			token.expire()
		}
	case revocations:
		d.issuer.revokeGrants(d.anyUser(), pick(d.world, d.servers...))
	case lostSessions:
		s := pick(d.world, d.servers...)
		for id := range s.sessions {
			s.endSession(id)
		}
	}
}

// replace stops a node, and after a delay starts another, often under the same name and address. The caller holds the lock.
func (d *deployment) replace(n *node, stop func(), delay time.Duration) {
	d.nodes = slices.DeleteFunc(d.nodes, func(one *node) bool { return one == n })
	d.operations.Go(stop)
	d.operations.Go(func() {
		<-n.exited
		time.Sleep(delay)
		d.startNode(pick(d.world, n.host, d.unique("node")))
	})
}

// remaining returns the time until an outage ends, which is not positive if it is over.
func (d *deployment) remaining(key any) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	return time.Until(d.downUntil[key])
}

func (d *deployment) longestOutage() (longest time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, until := range d.downUntil {
		longest = max(longest, time.Until(until))
	}
	return longest
}
