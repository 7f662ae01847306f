package simulation

import (
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/proto"

	"github.com/psych-systems/psych-go/messages"
)

// These times are those of Proto.Actor and gRPC, as package internal/cluster/link configures them.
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
	queue   chan transmission
	closed  chan struct{}
}

// transmission is a message on a link, which arrives at the time due.
type transmission struct {
	sender, receiver *actor.PID
	message          proto.Message
	due              time.Time
}

// remoteActor represents every actor of another node.
type remoteActor struct{ from *node }

func (remoteActor) SendSystemMessage(*actor.PID, any) {}
func (remoteActor) Stop(*actor.PID)                   {}

// SendUserMessage queues a copy of a message on the link to its receiver. Like the real link, it drops unknown types.
func (r remoteActor) SendUserMessage(receiver *actor.PID, envelope any) {
	n := r.from
	_, sent, sender := actor.UnwrapEnvelope(envelope)
	message, isProto := sent.(proto.Message)
	isAllowed := isProto && slices.Contains(n.member.options.Types, proto.MessageName(message))
	if !isAllowed || n.hasExited() {
		return
	}
	latency := n.upTo(2 * time.Millisecond)
	if n.sometimes(slowLinks, 4) {
		latency = n.upTo(300 * time.Millisecond)
	}
	next := transmission{
		sender:   copyPID(sender),
		receiver: copyPID(receiver),
		message:  proto.Clone(message),
		due:      time.Now().Add(latency),
	}
	n.locked(func() { n.linkTo(receiver.Address).queue <- next })
}

// copyPID returns a PID without the process that it caches, which belongs to the sending node.
func copyPID(pid *actor.PID) *actor.PID {
	if pid == nil {
		return nil
	}
	return actor.NewPID(pid.Address, pid.Id)
}

// linkTo returns the node's link to an address, and opens one if there is none. The caller holds the lock.
func (n *node) linkTo(address string) *link {
	if open := n.links[address]; open != nil {
		return open
	}
	const moreThanAnyCaseQueues = 1000
	opened := &link{
		from:    n,
		address: address,
		queue:   make(chan transmission, moreThanAnyCaseQueues),
		closed:  make(chan struct{}),
	}
	n.links[address] = opened
	go opened.run()
	return opened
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
	for address, peer := range n.cluster.listening {
		if isOutgoing {
			n.links[address].close()
		} else {
			peer.links[n.address()].close()
		}
	}
}

// run connects the link and delivers its messages. When the link ends, it notifies the sending node.
func (l *link) run() {
	n := l.from
	if peer := l.dial(); peer != nil {
		l.deliverUntilClosed(peer)
	} else {
		time.Sleep(redialDelay)
	}
	n.locked(l.close)
	if n.awaitRunning() == nil {
		n.log("%s: the link to %s has closed", n, l.address)
		n.member.options.Unreachable(l.address)
	}
}

// dial returns the node at the link's address, or nil if the handshake fails.
func (l *link) dial() *node {
	var peer *node
	l.from.locked(func() { peer = l.from.cluster.listening[l.address] })
	if peer == nil {
		return nil
	}
	isSilent := func() bool { return l.isPartitionedFrom(peer) || peer.isPaused() }
	if !endsWithin(networkTimeout, isSilent) || !peer.member.Running() {
		return nil
	}
	return peer
}

func (l *link) deliverUntilClosed(peer *node) {
	for {
		select {
		case <-l.closed:
			return
		case <-l.from.exited:
			return
		case <-peer.exited:
			l.outlastsPartition(peer) // no reset arrives during a partition
			return
		case next := <-l.queue:
			if !l.deliver(next, peer) {
				return
			}
		}
	}
}

// deliver passes a message to its receiver when it is due. It reports whether the link is still open afterwards.
func (l *link) deliver(next transmission, peer *node) bool {
	time.Sleep(time.Until(next.due))
	if !l.outlastsPartition(peer) || peer.hasExited() {
		return false
	}
	// If the sender has exited in the meantime, the message may or may not have left its queue.
	if l.from.hasExited() && peer.oneIn(2) {
		return false
	}
	if carry, isCarry := next.message.(*messages.Carry); isCarry && carry.GetCallTool() != nil {
		peer.log("%s: %s arrives from %s", peer, carry.GetCallTool().GetArguments(), l.from)
		peer.cluster.offerVictim(pick(peer.world, peer, l.from))
	}
	peer.root.RequestWithCustomSender(next.receiver, next.message, next.sender)
	return endsWithin(pingTimeout, peer.isPaused)
}

// outlastsPartition waits while the link is partitioned, and reports whether that has ended before the link's timeout.
func (l *link) outlastsPartition(peer *node) bool {
	return endsWithin(networkTimeout, func() bool { return l.isPartitionedFrom(peer) })
}

func (l *link) isPartitionedFrom(peer *node) bool {
	return l.from.isPartitioned(peer) || peer.isPartitioned(l.from)
}

// isPartitioned reports whether a fault of this node separates it from a peer, or from all peers.
func (n *node) isPartitioned(peer *node) bool {
	return n.isDown(nodeOutage{fault: partitions, node: n}) || n.isDown(nodeOutage{fault: partitions, node: n, peer: peer})
}

// endsWithin waits while a condition holds, and reports whether it has ended before the timeout.
func endsWithin(timeout time.Duration, holds func() bool) bool {
	deadline := time.Now().Add(timeout)
	for holds() {
		if !time.Now().Before(deadline) {
			return false
		}
		time.Sleep(100 * time.Millisecond)
	}
	return true
}
