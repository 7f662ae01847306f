//go:build !quick

package simulation

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/psych-systems/psych-go/actors/supervision"
	"github.com/psych-systems/psych-go/cluster"
	"github.com/psych-systems/psych-go/cluster/membership"
	"github.com/psych-systems/psych-go/cluster/placement"
	"github.com/psych-systems/psych-go/internal/base/release"
	"github.com/psych-systems/psych-go/internal/cluster/peerprotocol"
	"github.com/psych-systems/psych-go/internal/cluster/rejoin"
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
	// owned has a key of type item for each connection and Run that the node has marked.
	owned sync.Map
}

type item struct{ kind, identity string }

// join implements [cluster.Join].
func (n *node) join(ctx context.Context, system *actor.ActorSystem, options cluster.Options) (cluster.Node, error) {
	m := &member{node: n, options: options, system: system}
	m.places.Store(placement.Among(nil))
	m.Member = rejoin.New(rejoin.Options{Leases: options.Leases, Lease: options.Lease, Changed: m.onMembers, Logger: options.Logger})
	system.ProcessRegistry.Address = n.address()
	system.ProcessRegistry.RegisterAddressResolver(func(*actor.PID) (actor.Process, bool) { return remoteActor{n}, true })
	n.locked(func() {
		n.root = system.Root
		n.member = m
		n.d.listening[n.address()] = n
	})
	id := peerprotocol.MemberID("m" + system.ID + release.Tag)
	if err := m.Join(ctx, membership.Member{ID: id, Node: options.Node, Address: n.address()}); err != nil {
		m.Leave(ctx)
		return nil, err
	}
	time.Sleep(time.Second) // as Proto.Actor does, while the node has no carrier yet
	return m, nil
}

func (m *member) onMembers(members []membership.Member) {
	var owners []placement.Node
	var names []string
	for _, one := range members {
		if !one.Draining {
			owners = append(owners, placement.Node{ID: one.ID, Address: one.Address})
			names = append(names, one.Node)
		}
	}
	m.node.log("%s: the owners are %s", m.node, names)
	m.places.Store(placement.Among(owners))
	for _, before := range m.known {
		// Proto.Actor closes its link to a member whose lease has ended, even if that member has rejoined.
		if !slices.ContainsFunc(members, func(one membership.Member) bool { return one.Epoch == before.Epoch }) {
			m.node.locked(func() { m.node.links[before.Address].close() })
			m.options.Unreachable(before.Address)
		}
	}
	m.known = members
	for key := range m.owned.Range {
		if one := key.(item); m.Locate(one.kind, one.identity) != m.system.Address() {
			m.owned.Delete(key)
			m.options.Moved(one.kind, one.identity)
		}
	}
	m.options.MembersChanged(members)
}

func (m *member) Locate(_, identity string) string { return m.places.Load().Of(identity) }

func (m *member) IsOwn(kind, identity string) bool {
	return m.Locate(kind, identity) == m.system.Address() && m.Valid()
}

func (m *member) Own(kind, identity, _ string) { m.owned.Store(item{kind, identity}, true) }
func (m *member) Disown(kind, identity string) { m.owned.Delete(item{kind, identity}) }
func (m *member) Owned() []cluster.Seat        { return nil }
func (m *member) Why() error                   { return m.Err() }

func (m *member) Leave(context.Context) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	m.Member.Leave(ctx) // after an error, the lease expires
	supervision.Shutdown(m.system)
}
