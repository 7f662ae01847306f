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
	sim := simulation{
		target:  "simulate-cluster",
		faults:  slices.Concat(routineClusterFaults, severeClusterFaults),
		routine: routineClusterFaults,
		play:    func(w *world) { newDeployment(w).play() },
	}
	sim.run(t)
}

// deployment is one case of the cluster's simulation: the nodes, their shared database and the users' scripts.
type deployment struct {
	*world
	store            *journalmemory.Store
	leases           *membershipmemory.Cluster
	agent            spec.Version
	trustAnnotations bool
	// busyNodes receives nodes that are in the middle of a call. A fault on such a node is more likely to find a mistake.
	busyNodes chan *node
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
		busyNodes:        make(chan *node),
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
		d.injectFaults()
	}
	time.Sleep(d.longestOutage())
	d.isCalm.Store(true)
	d.log("the faults stop")

	d.checkRunsFinish(&users)
	d.operations.Wait()
	d.checkNodesLeakNothing()
	for _, n := range slices.Clone(d.nodes) {
		d.operations.Go(n.shutDown)
	}
	d.operations.Wait()
	d.checkOutcomes()
}

// anyNode returns a node that accepts requests. If there is none, it waits for one.
func (d *deployment) anyNode() *node {
	for {
		var ready []*node
		d.locked(func() { ready = slices.Clone(d.nodes) })
		if len(ready) > 0 {
			return pick(d.world, ready...)
		}
		time.Sleep(time.Second)
	}
}
