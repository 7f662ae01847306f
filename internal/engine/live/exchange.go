package live

import (
	"sync/atomic"

	"github.com/psych-systems/psych-go/messages"
)

// watchRounds is the number of renewal intervals for which another node's watch of a Run stays valid. If that node
// sends no new request in this time, it gets no more updates of the Run.
const watchRounds = 3

// exchange implements the protocol by which the nodes of a cluster send each other the streamed text and progress of
// Runs. It has no I/O or timers; the relay actor provides those.
//
// The protocol is a long poll. A node that has watchers of a Run sends a request with the position that it has reached
// to all other nodes, because any of them may execute that Run. The executing node responds once, as soon as it has
// something newer, and the watching node then sends a new request. So the Run's owner never queues updates for a slow
// node. Requests are also repeated periodically, which makes up for a lost message.
type exchange struct {
	hub *Hub
	// send sends a message to the relay actor of the node with the given address.
	send func(peer string, message any)
	// wake makes the relay actor call [exchange.respond] for the given watch. It is called on the goroutine that
	// changed the Run's state, not on the actor's.
	wake    func(watchKey)
	watches map[watchKey]*peerWatch
}

type watchKey struct{ peer, run string }

// peerWatch records that another node has watchers of a Run and wants its updates from this node.
type peerWatch struct {
	run *subscription
	// request is the other node's pending request, or nil once the response was sent.
	request *messages.WatchRun
	// armed is set while a request is pending and there is nothing to send yet. The next change of the Run's state
	// clears it and calls exchange.wake, so a burst of changes causes only one call.
	armed atomic.Bool
	age   int
}

// request asks the nodes with the given addresses for the updates of a Run that this node does not have yet. It does
// nothing if the Run has no watchers on this node. If hasSlot is set, the other nodes need not try to claim the Run.
func (e *exchange) request(id string, hasSlot bool, peers ...string) {
	t := e.hub.find(id)
	if t == nil || t.watchers.Load() == 0 {
		return
	}
	t.mu.Lock()
	request := t.state.request(id)
	t.mu.Unlock()
	request.HasSlot = hasSlot
	for _, peer := range peers {
		e.send(peer, request)
	}
}

// onRequest stores another node's request for the updates of a Run, and responds immediately if there are any.
// mayNeedOwner is true if that node has just started to watch the Run, and has no slot for it.
func (e *exchange) onRequest(peer string, request *messages.WatchRun) (mayNeedOwner bool) {
	key := watchKey{peer, request.GetRunId()}
	watch, known := e.watches[key]
	if !known {
		watch = &peerWatch{}
		watch.run = e.hub.subscribe(key.run, func() {
			if watch.armed.Swap(false) {
				e.wake(key)
			}
		})
		e.watches[key] = watch
	}
	watch.request = request
	watch.age = 0
	e.respond(key)
	return !known && !request.GetHasSlot()
}

// respond sends an update in response to the pending request of the watch with the given key. It sends only state that
// was published in this process. If there is nothing new, the request stays pending until the Run's next change.
func (e *exchange) respond(key watchKey) {
	watch := e.watches[key]
	if watch == nil || watch.request == nil {
		return
	}
	var update *messages.RunUpdate
	watch.run.mu.Lock()
	if watch.run.local {
		update = watch.run.state.since(watch.request)
	}
	watch.armed.Store(update == nil)
	watch.run.mu.Unlock()
	if update != nil {
		watch.request = nil
		e.send(key.peer, update)
	}
}

func (e *exchange) onUpdate(peer string, update *messages.RunUpdate) {
	if t := e.hub.find(update.GetRunId()); t != nil {
		t.update(false, func(s *state) { s.merge(update) })
		e.request(t.id, false, peer)
	}
}

// renew repeats this node's request for each watched Run to the nodes with the given addresses. It also drops each
// watch of another node that has had no request for more than watchRounds calls of renew.
func (e *exchange) renew(peers []string) {
	for _, id := range e.hub.Watched() {
		e.request(id, false, peers...)
	}
	for key, watch := range e.watches {
		watch.age++
		if watch.age > watchRounds {
			e.drop(key)
		}
	}
}

func (e *exchange) drop(key watchKey) {
	e.hub.unsubscribe(e.watches[key].run)
	delete(e.watches, key)
}
