package scale

import (
	"math/rand/v2"
	"time"

	"github.com/psych-systems/psych-go/internal/base/fair"
)

// node is one simulated node. Its keys are independent, so each is simulated separately from start to end,
// which keeps the working set in the CPU cache.
type node struct {
	timeline
	plan   plan
	number int
	load   *load
	// refreshes and connects count this node's requests per second.
	refreshes, connects series
	// crowd counts the node's catalogs.
	crowd fair.Crowd
}

// arrival is a key from a lost node, with its stored token.
type arrival struct {
	id   int32
	lost time.Duration
	token
}

// simulate runs one node. If the node is lost, it returns the keys that must move.
func simulate(p plan, number int, own []int32, arrivals []arrival, into *load) (left []arrival) {
	n := &node{plan: p, number: number, load: into, refreshes: make(series, p.length/time.Second+1), connects: make(series, p.length/time.Second+1)}
	n.random = rand.New(rand.NewPCG(p.seed, uint64(number)))
	lost := p.lostAt(number)
	play := func(k *key, used time.Duration) {
		n.reset()
		n.After(used, k.use)
		if k.isShared() {
			n.After(p.changeAt+time.Duration(n.Draw(int64(p.latency))), k.change)
		}
		n.runUntil(lost)
		if lost < p.length {
			left = append(left, arrival{k.id, lost, k.token})
		}
	}
	for range own {
		n.crowd.Join()
	}
	for _, id := range own {
		play(&key{node: n, id: id}, time.Duration(n.Draw(int64(p.rampUp))))
	}
	// The node learns of a loss at its first renewal after the lease expires.
	learns := map[time.Duration]time.Duration{}
	for _, one := range arrivals {
		if learns[one.lost] == 0 {
			learns[one.lost] = one.lost + p.lease + time.Duration(n.Draw(int64(time.Second)))
		}
		wanted := one.lost + time.Duration(n.random.ExpFloat64()*float64(p.useInterval))
		play(&key{node: n, id: one.id, lost: one.lost, wanted: wanted, token: one.token}, max(wanted, learns[one.lost]))
	}
	n.sum()
	return left
}

// record counts one request to a server.
func (n *node) record(what kind, k *key) {
	second := n.now / time.Second
	n.load.cluster[what][second]++
	if k.lost > 0 {
		n.load.moved[what][second]++
	}
	switch {
	case what == refreshes:
		n.refreshes[second]++
		if float64(k.id%1000) < n.plan.largest*1000 {
			n.load.largest[second]++
		}
	case what == connects:
		n.connects[second]++
	case what == listings && k.isShared():
		n.load.shared[second]++
	}
}

// sum adds this node's per-node statistics to the load.
func (n *node) sum() {
	for _, count := range n.refreshes.between(n.plan.settled(), n.plan.lostNode) {
		n.load.seconds.add(int(count))
	}
	n.load.burst[0] = max(n.load.burst[0], n.connects.between(n.plan.lostNode, n.plan.lostZone).peak())
	n.load.burst[1] = max(n.load.burst[1], n.connects.between(n.plan.lostZone, n.plan.length).peak())
}
