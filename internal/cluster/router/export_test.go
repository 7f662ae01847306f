package router

import "github.com/asynkron/protoactor-go/actor"

// Census summarizes a router's state.
type Census struct {
	Open, Asked, Gathers, Waiting, Routes int
	// InFlight and Bytes are the sums of the peers' counters.
	InFlight, Bytes int
	// Leaving and Coming count chunked messages. Kept is the size of the tool cache.
	Leaving, Coming, Kept int
}

// CensusOf summarizes an actor created from Props.
func CensusOf(one actor.Actor) Census {
	r := one.(*router)
	m := r.machine
	census := Census{Open: len(m.open), Asked: len(m.asked), Gathers: len(m.gathers), Routes: len(m.routes), Kept: m.cache.size}
	for _, to := range m.routes {
		census.Waiting += len(to.waiting)
	}
	for _, to := range m.peers {
		census.InFlight += to.open.Total()
		census.Bytes += to.bytes.Total()
	}
	for _, outbox := range r.outboxes {
		census.Leaving += len(outbox.Leaving())
	}
	for _, inbox := range r.inboxes {
		if !inbox.Empty() {
			census.Coming++
		}
	}
	return census
}
