package node

import (
	"fmt"
	"strconv"
	"strings"

	protoactor "github.com/asynkron/protoactor-go/cluster"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/cluster"
	"github.com/psych-systems/psych-go/cluster/membership"
	"github.com/psych-systems/psych-go/internal/cluster/placement"
)

// onMembers passes a new member list to Proto.Actor and to the node's callbacks. A draining member is
// published without actor kinds, so that no virtual actor is placed on it.
func (n *Node) onMembers(members []membership.Member) {
	topology := make(protoactor.Members, 0, len(members))
	var owners []placement.Node
	var fingerprint strings.Builder
	for _, joined := range members {
		host, port, err := split(joined.Address)
		if err != nil {
			n.options.Logger.Error("a member has an invalid address", zap.String("node", joined.Node), zap.Error(err))
			continue
		}
		// Proto.Actor never readmits an ID, so the epoch is appended to make each lease look like a new
		// member.
		member := &protoactor.Member{Id: joined.ID + "@" + strconv.FormatInt(joined.Epoch, 10), Host: host, Port: port}
		if !joined.Draining {
			member.Kinds = []string{cluster.KindConnection, cluster.KindRun}
			owners = append(owners, placement.Node{ID: joined.ID, Address: joined.Address})
		}
		topology = append(topology, member)
		fingerprint.WriteString(member.GetId() + strconv.FormatBool(joined.Draining) + "\n")
	}
	n.placing.Store(placement.Among(owners))
	n.protoactor.MemberList.UpdateClusterTopology(topology)
	if fingerprint.String() != n.published {
		// Proto.Actor publishes joins and departures, but not that a member is draining.
		n.published = fingerprint.String()
		n.system.EventStream.Publish(&protoactor.ClusterTopology{TopologyHash: protoactor.TopologyHash(topology), Members: topology})
	}
	for _, at := range n.markers.removeMoved(func(kind, identity string) bool { return n.Locate(kind, identity) == n.system.Address() }) {
		n.moved(at)
	}
	if n.options.MembersChanged != nil {
		n.options.MembersChanged(members)
	}
}

func (n *Node) moved(from itemKey) {
	if n.options.Moved != nil {
		n.options.Moved(from.kind, from.identity)
	}
}

// split parses an address so that Proto.Actor rebuilds the same string from host and port.
func split(address string) (string, int32, error) {
	at := strings.LastIndex(address, ":")
	if at < 0 {
		return "", 0, fmt.Errorf("cluster: the address %q has no port", address)
	}
	port, err := strconv.ParseUint(address[at+1:], 10, 16)
	return address[:at], int32(port), err
}
