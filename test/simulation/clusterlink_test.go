//go:build !quick

package simulation

import (
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/proto"

	"github.com/psych-systems/psych-go/messages"
)

// These times are those of Proto.Actor and gRPC, as package cluster/link configures them.
const (
	// A link closes if its handshake, or the acknowledgement of its data, takes longer than networkTimeout.
	networkTimeout = 5 * time.Second
	// The kernel of a paused process still acknowledges data, so only a ping reveals the pause.
	pingTimeout = 15 * time.Second
	// After a failed handshake, Proto.Actor sleeps for redialDelay, and then drops the messages that it has queued.
	redialDelay = 2 * time.Second
)

// link delivers one node's messages to one address, in order, until it closes. The next message then opens another link.
type link struct {
	from    *node
	address string
	queue   chan parcel
	closed  chan struct{}
}

type parcel struct {
	sender, to *actor.PID
	message    proto.Message
	due        time.Time
}

// remoteActor stands for every actor of another node.
type remoteActor struct{ from *node }

func (remoteActor) SendSystemMessage(*actor.PID, any) {}
func (remoteActor) Stop(*actor.PID)                   {}

func (r remoteActor) SendUserMessage(to *actor.PID, envelope any) {
	n := r.from
	_, sent, sender := actor.UnwrapEnvelope(envelope)
	message, isProto := sent.(proto.Message)
	if !isProto || n.hasExited() || !slices.Contains(n.member.options.Types, proto.MessageName(message)) {
		return
	}
	latency := n.upTo(2 * time.Millisecond)
	if n.sometimes(slowLinks, 4) {
		latency = n.upTo(300 * time.Millisecond)
	}
	next := parcel{to: actor.NewPID(to.Address, to.Id), message: proto.Clone(message), due: time.Now().Add(latency)}
	if sender != nil {
		next.sender = actor.NewPID(sender.Address, sender.Id) // without the process that a PID caches
	}

	n.mu.Lock()
	defer n.mu.Unlock()
	if n.links[to.Address] == nil {
		const moreThanAnyCaseQueues = 1000
		opened := &link{from: n, address: to.Address, queue: make(chan parcel, moreThanAnyCaseQueues), closed: make(chan struct{})}
		n.links[to.Address] = opened
		go opened.run()
	}
	n.links[to.Address].queue <- next
}

// close does nothing if the link is nil or closed. The caller holds the lock.
func (l *link) close() {
	if l != nil && l.from.links[l.address] == l {
		delete(l.from.links, l.address)
		close(l.closed)
	}
}

// breakLinks closes the links from a node, or those to it. The caller holds the lock.
func (n *node) breakLinks() {
	isOutgoing := n.oneIn(2)
	for address, peer := range n.d.listening {
		if isOutgoing {
			n.links[address].close()
		} else {
			peer.links[n.address()].close()
		}
	}
}

func (l *link) run() {
	n := l.from
	if peer := l.dial(); peer != nil {
		for l.deliverNext(peer) {
		}
	} else {
		time.Sleep(redialDelay)
	}
	n.locked(l.close)
	if n.resume() == nil {
		n.log("%s: the link to %s has closed", n, l.address)
		n.member.options.Unreachable(l.address)
	}
}

// dial returns the node at the link's address, or nil if the handshake fails.
func (l *link) dial() (peer *node) {
	l.from.locked(func() { peer = l.from.d.listening[l.address] })
	if peer == nil || !endsWithin(networkTimeout, func() bool { return l.isCut(peer) || peer.isPaused() }) || !peer.member.Running() {
		return nil
	}
	return peer
}

// deliverNext waits for a message and delivers it. It returns false if the link has ended.
func (l *link) deliverNext(peer *node) bool {
	isCut := func() bool { return l.isCut(peer) }
	select {
	case <-l.closed:
		return false
	case <-l.from.exited:
		return false
	case <-peer.exited:
		endsWithin(networkTimeout, isCut) // no reset arrives during a partition
		return false
	case next := <-l.queue:
		time.Sleep(time.Until(next.due))
		// If the sender has exited in the meantime, the message may or may not have been on the wire.
		if !endsWithin(networkTimeout, isCut) || peer.hasExited() || (l.from.hasExited() && peer.oneIn(2)) {
			return false
		}
		if carry, ok := next.message.(*messages.Carry); ok && carry.GetCallTool() != nil {
			peer.log("%s: %s arrives from %s", peer, carry.GetCallTool().GetArguments(), l.from)
			peer.d.cue(pick(peer.world, peer, l.from))
		}
		peer.root.RequestWithCustomSender(next.to, next.message, next.sender)
		return endsWithin(pingTimeout, peer.isPaused)
	}
}

func (l *link) isCut(peer *node) bool {
	n := l.from
	cuts := []outage{{cutFromPeers, n, nil}, {cutFromPeers, n, peer}, {cutFromPeers, peer, nil}, {cutFromPeers, peer, n}}
	return slices.ContainsFunc(cuts, func(one outage) bool { return n.isDown(one) })
}

// endsWithin waits while a condition holds, and reports whether it has ended before the timeout.
func endsWithin(timeout time.Duration, holds func() bool) bool {
	for start := time.Now(); holds(); time.Sleep(100 * time.Millisecond) {
		if time.Since(start) >= timeout {
			return false
		}
	}
	return true
}
