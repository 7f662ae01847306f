package link

import (
	"slices"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/cluster"
	"google.golang.org/protobuf/proto"
)

// checkActivation validates an activation request. One without an identity would crash the placement actor and
// all its children.
func checkActivation(d *interceptor, _ *peer, message proto.Message) *refusal {
	wanted := message.(*cluster.ActivationRequest).GetClusterIdentity()
	switch {
	case !isIdentity(wanted.GetIdentity()) || !isIdentity(wanted.GetKind()):
		return reject(ReasonContent, "an activation needs an identity and a kind, of letters, digits and the characters _.=-")
	case wanted.GetKind() == cluster.TopicActorKind || (d.options.Kinds != nil && !slices.Contains(d.options.Kinds, wanted.GetKind())):
		return reject(ReasonContent, "peers may not activate this kind")
	}
	return nil
}

// checkActivated verifies that a peer activated an actor at its own address.
func checkActivated(_ *interceptor, from *peer, message proto.Message) *refusal {
	activated := message.(*cluster.ActivationResponse)
	if activated.GetPid() == nil {
		return nil // the activation failed
	}
	return from.owns(activated.GetPid(), "an activation")
}

// checkDeactivated verifies that a terminated activation belongs to the peer.
func checkDeactivated(_ *interceptor, from *peer, message proto.Message) *refusal {
	ended := message.(*cluster.ActivationTerminated)
	if identity := ended.GetClusterIdentity(); !isIdentity(identity.GetIdentity()) || !isIdentity(identity.GetKind()) {
		return reject(ReasonContent, "a terminated activation needs an identity and a kind")
	}
	return from.owns(ended.GetPid(), "a terminated activation")
}

func checkWatch(_ *interceptor, from *peer, message proto.Message) *refusal {
	return from.owns(message.(*actor.Watch).GetWatcher(), "a watcher")
}

func checkUnwatch(_ *interceptor, from *peer, message proto.Message) *refusal {
	return from.owns(message.(*actor.Unwatch).GetWatcher(), "a watcher")
}

// checkTerminated verifies that a terminated actor belongs to the peer, because Proto.Actor dials the actor's
// address.
func checkTerminated(_ *interceptor, from *peer, message proto.Message) *refusal {
	return from.owns(message.(*actor.Terminated).GetWho(), "a terminated actor")
}

// emptyGossip returns a gossip request without state. It carries this node's own ID, as Proto.Actor's requests
// do; Proto.Actor logs a warning for any other ID.
func emptyGossip(d *interceptor) proto.Message {
	empty := &cluster.GossipRequest{State: &cluster.GossipState{}}
	if member := d.member.Load(); member != nil {
		empty.FromMemberId = *member
	}
	return empty
}

func emptyReply(*interceptor) proto.Message { return &cluster.GossipResponse{} }
