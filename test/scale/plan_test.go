package scale

import "time"

// plan holds the parameters of a simulation.
type plan struct {
	seed        uint64
	keys, nodes int
	// zones is the number of zones, over which the nodes are spread evenly.
	zones int
	// length is the simulated duration. Each key is first used within rampUp.
	length, rampUp time.Duration
	// useInterval is the mean time between two uses of a key.
	useInterval time.Duration
	// tokenTTL is the lifetime of access tokens, and ttl is the lifetime of tool lists.
	tokenTTL, ttl time.Duration
	// latency is the duration of one request to a server.
	latency time.Duration
	// lease is how long it takes to reassign a lost node's keys.
	lease time.Duration
	// largest is the share of the keys whose tokens come from one authorization server.
	largest float64
	// shared is the number of keys that use one shared server, whose tools change at changeAt.
	shared   int
	changeAt time.Duration
	// lostNode and lostZone are when one node is lost, and when a whole zone is.
	lostNode, lostZone time.Duration
}

// full returns the plan for ten million keys on a thousand nodes.
func full(seed uint64) plan {
	return plan{
		seed: seed, keys: 10_000_000, nodes: 1000, zones: 10, length: 66 * time.Minute, rampUp: time.Minute,
		useInterval: 3 * time.Minute, tokenTTL: 15 * time.Minute, ttl: 5 * time.Minute, latency: 50 * time.Millisecond, lease: 9 * time.Second,
		largest: 0.2, shared: 100_000, changeAt: 40 * time.Minute, lostNode: 48 * time.Minute, lostZone: 56 * time.Minute,
	}
}

// short returns a plan like [full], but with a few thousand keys.
func short(seed uint64) plan {
	small := full(seed)
	small.keys, small.nodes, small.shared = 6000, 40, 600
	return small
}

// lostAt returns when a node is lost, or the end of the simulation if it survives. Node 0 is lost first, and
// all nodes of the last zone are lost later.
func (p plan) lostAt(node int) time.Duration {
	switch {
	case node == 0:
		return p.lostNode
	case node%p.zones == p.zones-1:
		return p.lostZone
	default:
		return p.length
	}
}

// settled returns when the ramp-up is over.
func (p plan) settled() time.Duration { return p.rampUp + 10*time.Second }
