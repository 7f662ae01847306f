package simulation

import (
	"slices"
	"time"
)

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
	// A node loses its links to all other nodes, or to one. It still reaches the store and the servers.
	partitions fault = "partitions"
	// One node cannot reach the store, while the others can.
	storePartitions fault = "store partitions"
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
	routineClusterFaults = []fault{joins, drains, slowLinks, largeResults, fewSlots, polling, slowActors, slowStore, slowServer, withdrawals}
	// Only this simulation can lose a node. A fault that a list has three times is chosen more often.
	nodeLosses          = slices.Repeat([]fault{kills, pauses, partitions, storePartitions}, 3)
	severeClusterFaults = slices.Concat(nodeLosses, []fault{
		brokenLinks, storeDown, storeErrors, lostStoreResponse, lateCommits,
		runPanics, runsPanics, schedulerPanics, routerPanics, carrierPanics, poolPanics, connectionPanics,
		earlyExpiry, revocations, slowIssuer, lostSessions, serverDown, serverErrors, hangingServer, lostResponse,
		rejectedRounds, rejectedRounds,
	})
	// clusterEvents lists the faults that [deployment.inject] applies. The others occur while an operation is handled.
	clusterEvents = slices.Concat(nodeLosses, []fault{
		joins, drains, brokenLinks, storeDown, serverDown, earlyExpiry, revocations, lostSessions,
	})
)

const maxNodes = 4

// nodeOutage is a key of world.downUntil, for a fault of one node. peer is nil, except in a partition from only that peer.
type nodeOutage struct {
	fault      fault
	node, peer *node
}

// injectFaults injects one or two events while the latest Runs are executing.
func (d *deployment) injectFaults() {
	time.Sleep(d.upTo(4 * time.Second))
	d.inject(d.awaitVictim(d.upTo(3 * time.Second)))
	if d.oneIn(2) { // the second fault may disturb the recovery from the first
		time.Sleep(d.upTo(pick(d.world, time.Millisecond, 10*time.Second)))
		d.inject(d.anyNode())
	}
	time.Sleep(d.upTo(pick(d.world, time.Second, 15*time.Second)))
}

// offerVictim may offer a node that is in the middle of a call to [deployment.awaitVictim]. It does not block.
func (d *deployment) offerVictim(n *node) {
	if d.oneIn(2) {
		return
	}
	select {
	case d.busyNodes <- n:
	default:
	}
}

// awaitVictim chooses the node for the next fault. If one is offered before the timeout, it usually chooses that one.
func (d *deployment) awaitVictim(timeout time.Duration) *node {
	select {
	case n := <-d.busyNodes:
		if !d.oneIn(3) {
			return n
		}
	case <-time.After(timeout):
	}
	return d.anyNode()
}

// inject applies one of the case's events, unless it has none or the node is already stopping.
func (d *deployment) inject(n *node) {
	possible := slices.DeleteFunc(slices.Clone(clusterEvents), func(event fault) bool { return !d.has[event] })
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(possible) == 0 || !slices.Contains(d.nodes, n) {
		return
	}
	event := pick(d.world, possible...)
	// A node is fenced after 6 s, and loses its connections after 9 s and its Runs after 10 s. A router waits for it for 18 s.
	// The durations therefore fall on both sides of each of these times.
	duration := d.upTo(pick(d.world, 3*time.Second, 15*time.Second, 30*time.Second, 30*time.Second))
	d.count("faults")
	d.log("FAULT: %s (%s, %s)", event, n, duration.Round(time.Millisecond))
	d.apply(event, n, duration)
}

// apply starts an event. Only some events concern the node, or have a duration. The caller holds the lock.
func (d *deployment) apply(event fault, n *node, duration time.Duration) {
	until := time.Now().Add(duration)
	switch event {
	case joins:
		if len(d.listening) < maxNodes {
			d.operations.Go(func() { d.startNode(d.unique("node")) })
		}
	case drains:
		d.replace(n, n.shutDown, duration)
	case kills:
		if losesPower := d.oneIn(2); losesPower {
			d.downUntil[nodeOutage{fault: partitions, node: n}] = until
		}
		n.exit()
		d.replace(n, n.discard, duration)
	case pauses, storePartitions:
		d.downUntil[nodeOutage{fault: event, node: n}] = until
	case partitions:
		outage := nodeOutage{fault: partitions, node: n}
		if d.oneIn(2) {
			outage.peer = pick(d.world, d.nodes...)
		}
		d.downUntil[outage] = until
	case brokenLinks:
		n.breakLinks()
	case storeDown:
		d.downUntil[storeDown] = until
	case serverDown:
		d.downUntil[pick(d.world, d.servers...)] = until
	case earlyExpiry:
		d.issuer.expireTokens()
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
func (d *deployment) replace(stopping *node, stop func(), delay time.Duration) {
	d.nodes = slices.DeleteFunc(d.nodes, func(n *node) bool { return n == stopping })
	d.operations.Go(stop)
	d.operations.Go(func() {
		<-stopping.exited
		time.Sleep(delay)
		d.startNode(pick(d.world, stopping.host, d.unique("node")))
	})
}

// remaining returns the time until an outage ends, which is not positive if it is over.
func (d *deployment) remaining(outage nodeOutage) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	return time.Until(d.downUntil[outage])
}

// longestOutage returns the time until every outage has ended.
func (d *deployment) longestOutage() time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	var longest time.Duration
	for _, until := range d.downUntil {
		longest = max(longest, time.Until(until))
	}
	return longest
}
