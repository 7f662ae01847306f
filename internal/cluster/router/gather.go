package router

import (
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/messages"
)

// gather is a request that is sent to every node, and the responses merged so far.
type gather struct {
	asked   supervise.Asked
	message messages.Question
	// since is when the request arrived, and sent is when it was last sent to the pending nodes.
	since, sent time.Time
	// pending holds the nodes that have not responded, by the ID of their part of the request.
	pending     map[string]*peer
	connections []*messages.ConnectionStatus
	closed      int64
	why         *messages.Failure
}

func (m *machine) onGather(asked supervise.Asked, message messages.Question, now time.Time) []effect {
	if request, ok := message.(*messages.Disconnect); ok { // each node sends one during an erasure
		m.cache.dropScope(request.GetTenant(), request.GetPrincipal())
	}
	made := &gather{asked: asked, message: message, since: now, sent: now, pending: map[string]*peer{}}
	id := m.nextID()
	m.gathers[id] = made
	var effects []effect
	for _, peer := range m.peers {
		if peer.departed {
			continue
		}
		part := id + "/" + peer.ID
		made.pending[part] = peer
		effects = append(effects, m.sendPart(part, peer, message))
	}
	return append(effects, m.finishGather(id)...)
}

// sendPart returns the effect that sends one node its part of a gather.
func (m *machine) sendPart(part string, peer *peer, message messages.Question) effect {
	carry := &messages.Carry{Id: part, To: peer.ID, From: m.deps.Self.ID}
	switch req := message.(type) {
	case *messages.ListConnections:
		carry.Content = &messages.Carry_ListConnections{ListConnections: proto.CloneOf(req)}
	case *messages.Disconnect:
		carry.Content = &messages.Carry_Disconnect{Disconnect: proto.CloneOf(req)}
	}
	return sendRequest{peer.Peer, carry}
}

// gatherAgain repeats each gather for the nodes that have not responded. A link drops its queued messages when it fails
// to connect, as it can while a node joins, so the request or its response may be lost. A carrier that restarts can lose
// it too, even on this node. The ID stays the same, so a node that has the request already only repeats its reply.
func (m *machine) gatherAgain(now time.Time) []effect {
	var effects []effect
	for _, gathering := range m.gathers {
		if now.Sub(gathering.sent) < inquireAfter {
			continue
		}
		gathering.sent = now
		for part, peer := range gathering.pending {
			effects = append(effects, m.sendPart(part, peer, gathering.message))
		}
	}
	return effects
}

// gatherOf returns the gather that a per-node request ID belongs to, and its ID.
func (m *machine) gatherOf(part string) (string, *gather) {
	at := strings.LastIndex(part, "/")
	if at < 0 {
		return "", nil
	}
	return part[:at], m.gathers[part[:at]]
}

func (m *machine) gatherAnswered(from *messages.Answered) ([]effect, bool) {
	id, found := m.gatherOf(from.GetId())
	if found == nil {
		return nil, false
	}
	peer, pending := found.pending[from.GetId()]
	if !pending {
		return nil, true
	}
	delete(found.pending, from.GetId())
	if from.GetContent() == nil {
		found.why = unreachable("the response from node %s was lost", peer)
	}
	for _, status := range from.GetConnections().GetConnections() {
		located := proto.CloneOf(status)
		located.Node = peer.Node
		found.connections = append(found.connections, located)
	}
	found.closed += from.GetDisconnected().GetClosed()
	for _, why := range []*messages.Failure{from.GetConnections().GetFailure(), from.GetDisconnected().GetFailure()} {
		if why != nil {
			found.why = why
		}
	}
	return m.finishGather(id), true
}

func (m *machine) gatherRefused(refused *messages.Refused) ([]effect, bool) {
	id, found := m.gatherOf(refused.GetId())
	if found == nil {
		return nil, false
	}
	if peer, pending := found.pending[refused.GetId()]; pending {
		delete(found.pending, refused.GetId())
		switch refused.GetReason() {
		case messages.Refused_REASON_BUSY:
			found.why = messages.FailureOf(failure.New(failure.KindBusy, fmt.Sprintf("node %s is overloaded", peer.Node), nil))
		case messages.Refused_REASON_NOT_KNOWN:
			found.why = messages.FailureOf(unsupportedError(peer))
		}
	}
	return m.finishGather(id), true
}

// gatherGone makes all gathers stop waiting for a node that has left the cluster. Such a node has no
// connections to report.
func (m *machine) gatherGone(peerID string) []effect {
	var effects []effect
	for id, gathering := range m.gathers {
		delete(gathering.pending, id+"/"+peerID)
		effects = append(effects, m.finishGather(id)...)
	}
	return effects
}

// gatherOverdue fails the gathers that have taken longer than Deps.Budget. The error names a node that did not
// respond.
func (m *machine) gatherOverdue(now time.Time) []effect {
	var effects []effect
	for id, gathering := range m.gathers {
		if now.Sub(gathering.since) <= m.deps.Budget {
			continue
		}
		for part, peer := range gathering.pending {
			gathering.why = unreachable("node %s is not responding", peer)
			delete(gathering.pending, part)
		}
		effects = append(effects, m.finishGather(id)...)
	}
	return effects
}

func unreachable(why string, from *peer) *messages.Failure {
	return messages.FailureOf(failure.New(failure.KindMcpServerUnreachable, fmt.Sprintf(why, from.Node), nil))
}

// finishGather sends the merged response once no node is pending.
func (m *machine) finishGather(id string) []effect {
	gathering := m.gathers[id]
	if gathering == nil || len(gathering.pending) > 0 {
		return nil
	}
	delete(m.gathers, id)
	if _, list := gathering.message.(*messages.ListConnections); list {
		return []effect{respond{gathering.asked, &messages.Connections{
			RequestId:   gathering.message.QuestionID(),
			Connections: gathering.connections,
			Failure:     gathering.why,
		}}}
	}
	return []effect{respond{gathering.asked, &messages.Disconnected{RequestId: gathering.message.QuestionID(), Closed: gathering.closed, Failure: gathering.why}}}
}
