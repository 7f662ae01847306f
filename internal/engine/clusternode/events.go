package clusternode

import (
	"fmt"

	"github.com/psych-systems/psych-go/actors/supervision"
	"github.com/psych-systems/psych-go/internal/cluster/peerprotocol"
	"github.com/psych-systems/psych-go/internal/engine/live"
)

// SpawnRelay starts the actor that connects hub to the hubs of the other nodes. The actor calls poll when a
// peer starts to watch a Run that hashes to this node, because the Run is probably new and a user is waiting
// for it.
func (c *Node) SpawnRelay(hub *live.Hub, poll func(), observe func(supervision.Event)) {
	relay, err := c.system.Root.SpawnNamed(live.RelayProps(live.RelayDeps{
		Hub: hub, Peers: c.relayPeers, Watch: supervision.Watch{Logger: c.logger, Observe: observe},
		OnPeerWatch: func(id string) {
			if c.OwnsRun(id) {
				poll()
			}
		},
	}), live.RelayName)
	if err != nil {
		panic(fmt.Errorf("cannot start the event relay: %w", err))
	}
	c.relay.Store(relay)
}

func (c *Node) relayPeers() (addresses []string) {
	for _, member := range c.node.Members() {
		if member.Address != c.system.Address() && peerprotocol.Supports(member.ID, peerprotocol.LiveEvents) {
			addresses = append(addresses, member.Address)
		}
	}
	return addresses
}
