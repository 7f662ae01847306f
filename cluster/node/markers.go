package node

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	protoactor "github.com/asynkron/protoactor-go/cluster"
	"github.com/asynkron/protoactor-go/cluster/identitylookup/disthash"

	"github.com/psych-systems/psych-go/cluster"
)

// markers tracks the items that a node owns. Each has a virtual actor, which Proto.Actor stops when the item
// moves to another node.
type markers struct {
	node *Node

	mu    sync.Mutex
	owned map[itemKey]*marker
}

type itemKey struct{ kind, identity string }

type marker struct {
	cluster.Seat
	// pid is the marker's actor, or nil until it has started.
	pid *actor.PID
}

func (s *markers) own(kind, identity, about string) {
	s.mu.Lock()
	at := itemKey{kind, identity}
	_, already := s.owned[at]
	if !already {
		s.owned[at] = &marker{Seat: cluster.Seat{
			Kind:     kind,
			Identity: identity,
			About:    about,
			Epoch:    s.node.Self().Epoch,
			Since:    time.Now(),
		}}
	}
	s.mu.Unlock()
	if already {
		return
	}
	// No response is needed: the actor registers itself when it starts.
	system := s.node.system
	system.Root.Send(actor.NewPID(system.Address(), disthash.PartitionActivatorActorName),
		&protoactor.ActivationRequest{ClusterIdentity: protoactor.NewClusterIdentity(identity, kind)})
}

func (s *markers) disown(kind, identity string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	at := itemKey{kind, identity}
	if found := s.owned[at]; found != nil && found.pid != nil {
		s.node.system.Root.Poison(found.pid)
	}
	delete(s.owned, at)
}

// started records a marker's actor. It returns false if the item is no longer owned.
func (s *markers) started(at itemKey, pid *actor.PID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	found := s.owned[at]
	if found == nil {
		return false
	}
	found.pid = pid
	return true
}

// stopping removes a marker whose actor is stopping. It returns true if Proto.Actor stopped the actor because
// the item moved, and false if this node stopped it.
func (s *markers) stopping(at itemKey, pid *actor.PID) (moved bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	found := s.owned[at]
	if found == nil || found.pid != pid {
		return false
	}
	delete(s.owned, at)
	return true
}

// removeMoved removes and returns the items that now belong to other nodes.
func (s *markers) removeMoved(isOwn func(kind, identity string) bool) []itemKey {
	s.mu.Lock()
	defer s.mu.Unlock()
	var left []itemKey
	for at, marker := range s.owned {
		if isOwn(at.kind, at.identity) {
			continue
		}
		delete(s.owned, at)
		left = append(left, at)
		if marker.pid != nil {
			s.node.system.Root.Poison(marker.pid)
		}
	}
	return left
}

func (s *markers) list() []cluster.Seat {
	s.mu.Lock()
	defer s.mu.Unlock()
	var seats []cluster.Seat
	for _, marker := range s.owned {
		seats = append(seats, marker.Seat)
	}
	slices.SortFunc(seats, func(a, b cluster.Seat) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Identity, b.Identity))
	})
	return seats
}

func (s *markers) kind(name string) *protoactor.Kind {
	return protoactor.NewKind(name, actor.PropsFromProducer(func() actor.Actor { return &markerActor{markers: s, kind: name} }))
}

// markerActor is the virtual actor of one owned item.
type markerActor struct {
	markers *markers
	kind    string
	at      itemKey
}

// Receive implements [actor.Actor].
func (s *markerActor) Receive(ctx actor.Context) {
	switch message := ctx.Message().(type) {
	case *protoactor.ClusterInit:
		s.at = itemKey{s.kind, message.Identity.GetIdentity()}
		if !s.markers.started(s.at, ctx.Self()) {
			ctx.Poison(ctx.Self())
		}
	case *actor.Stopping:
		if s.markers.stopping(s.at, ctx.Self()) {
			s.markers.node.moved(s.at)
		}
	}
}
