package simulation

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/psych-systems/psych-go/cluster"
	"github.com/psych-systems/psych-go/cluster/membership"
	"github.com/psych-systems/psych-go/internal/cluster/placement"
	"github.com/psych-systems/psych-go/internal/cluster/rejoin"
	"github.com/psych-systems/psych-go/internal/core/supervise"
)

// member implements [cluster.Node] with the real leases, fencing and placement. Package cluster/node cannot run in virtual
// time, because Proto.Actor's transport always listens on a real socket.
type member struct {
	*rejoin.Member
	node    *node
	options cluster.Options
	system  *actor.ActorSystem
	places  atomic.Pointer[placement.Places]
	// known is the latest list of members. Only onMembers uses it.
	known []membership.Member
	// owned has a key of type ownedItem for each connection and Run that the node has marked as its own.
	owned sync.Map
}

type ownedItem struct{ kind, identity string }

// join implements [cluster.Join].
func (n *node) join(ctx context.Context, system *actor.ActorSystem, options cluster.Options) (cluster.Node, error) {
	m := &member{node: n, options: options, system: system}
	m.places.Store(placement.Among(nil))
	m.Member = rejoin.New(rejoin.Options{
		Leases:  options.Leases,
		Lease:   options.Lease,
		Changed: m.onMembers,
		Logger:  options.Logger,
	})
	system.ProcessRegistry.Address = n.address()
	system.ProcessRegistry.RegisterAddressResolver(func(*actor.PID) (actor.Process, bool) { return remoteActor{n}, true })
	n.locked(func() {
		n.root = system.Root
		n.member = m
		n.cluster.listening[n.address()] = n
	})
	id := rejoin.MemberID("m"+system.ID, "")
	if err := m.Join(ctx, membership.Member{ID: id, Node: options.Node, Address: n.address()}); err != nil {
		m.Leave(ctx)
		return nil, err
	}
	// Proto.Actor sleeps for a second after it has joined. Peers already send requests then, but the node has no carrier yet.
	time.Sleep(time.Second)
	return m, nil
}

func (m *member) onMembers(members []membership.Member) {
	m.placeAmong(members)
	m.closeLinksToDeparted(members)
	m.known = members
	m.reportMoves()
	m.options.MembersChanged(members)
}

// placeAmong makes the members that are not draining the owners of all connections and Runs.
func (m *member) placeAmong(members []membership.Member) {
	var owners []placement.Node
	var names []string
	for _, candidate := range members {
		if !candidate.Draining {
			owners = append(owners, placement.Node{ID: candidate.ID, Address: candidate.Address})
			names = append(names, candidate.Node)
		}
	}
	m.node.log("%s: the owners are %s", m.node, names)
	m.places.Store(placement.Among(owners))
}

// closeLinksToDeparted closes the link to each member whose lease has ended. Proto.Actor does so even if that member has
// already rejoined.
func (m *member) closeLinksToDeparted(members []membership.Member) {
	for _, former := range m.known {
		hasSameLease := func(current membership.Member) bool { return current.Epoch == former.Epoch }
		if !slices.ContainsFunc(members, hasSameLease) {
			m.node.locked(func() { m.node.links[former.Address].close() })
			m.options.Unreachable(former.Address)
		}
	}
}

// reportMoves notifies the runtime of each item that now belongs to another node.
func (m *member) reportMoves() {
	for key := range m.owned.Range {
		item := key.(ownedItem)
		if m.Locate(item.kind, item.identity) != m.system.Address() {
			m.owned.Delete(key)
			m.options.Moved(item.kind, item.identity)
		}
	}
}

func (m *member) Locate(_, identity string) string { return m.places.Load().Of(identity) }

func (m *member) IsOwn(kind, identity string) bool {
	return m.Locate(kind, identity) == m.system.Address() && m.Valid()
}

func (m *member) Own(kind, identity, _ string) { m.owned.Store(ownedItem{kind, identity}, true) }
func (m *member) Disown(kind, identity string) { m.owned.Delete(ownedItem{kind, identity}) }
func (m *member) Owned() []cluster.Seat        { return nil }
func (m *member) Why() error                   { return m.Err() }

func (m *member) Leave(context.Context) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	m.Member.Leave(ctx) // after an error, the lease expires
	supervise.Shutdown(m.system)
}
