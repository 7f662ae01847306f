package cluster

import (
	"context"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/zap"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/psych-systems/psych-go/cluster/membership"
	"github.com/psych-systems/psych-go/cluster/mutualtls"
)

// The kinds of items that nodes own. An item's identity is a digest.
const (
	KindConnection = "connection"
	KindRun        = "run"
)

// DefaultLease is the default duration of a node's lease.
const DefaultLease = 9 * time.Second

// Join makes an actor system a cluster node, and returns once it is a member. Package node
// implements it. If it cannot listen, load the certificates or acquire a lease, it
// releases all resources and the actor system becomes unusable.
type Join func(ctx context.Context, system *actor.ActorSystem, options Options) (Node, error)

// Options configures a node.
type Options struct {
	// Node is the node's name, which is unique among live members.
	Node string
	// Listen is the address on which the node accepts peers. Advertise is the address that
	// they dial; it defaults to the bound address.
	Listen, Advertise string
	// Control is the advertised address of the control endpoint; "" for none.
	Control string
	// TLS names the node's certificate and key, and the cluster's CA.
	TLS mutualtls.Files
	// Leases stores the membership.
	Leases membership.Leases
	// Lease is how long a node may be unresponsive before it loses its membership. The minimum
	// is one second; 0 means [DefaultLease].
	Lease time.Duration
	// KeyFingerprint identifies the node's identity key, in letters and digits. The node does not join while a member
	// has a different one. "" matches every key.
	KeyFingerprint string
	// Targets reports whether peers may address a local actor.
	Targets func(id string) bool
	// Types lists the message types that peers may send.
	Types []protoreflect.FullName
	// MembersChanged is called serially with each new member list. It must not block.
	MembersChanged func(members []membership.Member)
	// Moved is called for each item that the node no longer owns.
	Moved func(kind, identity string)
	// ReloadFailed, if not nil, is called once for each change after which the TLS files cannot be loaded.
	ReloadFailed func(error)
	// Unreachable is called with a peer's address when the link to it breaks.
	Unreachable func(address string)
	Logger      *zap.Logger
}

// Node is a member of a cluster.
type Node interface {
	// Self returns this node's membership entry.
	Self() membership.Member
	// Members returns the nodes in the order in which they joined.
	Members() []membership.Member
	// Valid reports whether the node is currently a member. Check it before any exclusive
	// action.
	Valid() bool
	// Reached records whether a peer was reachable.
	Reached(id string, ok bool)

	// Locate returns the address of an item's owner, or "" if it has none.
	Locate(kind, identity string) string
	// IsOwn reports whether this node owns an item.
	IsOwn(kind, identity string) bool
	// Own marks an item as owned by this node, and Disown removes the mark. Neither blocks.
	Own(kind, identity, about string)
	Disown(kind, identity string)
	// Owned lists what the node owns.
	Owned() []Seat

	// Lost is closed when the node has lost its membership and cannot rejoin. During a
	// temporary loss Valid is false and Lost stays open.
	Lost() <-chan struct{}
	// Why returns the reason that the node is lost, or nil.
	Why() error
	// Drain moves ownership to the other nodes. Work in flight continues.
	Drain(ctx context.Context) error
	// Leave releases the lease and stops the node and its actor system.
	Leave(ctx context.Context)
}

// Seat marks a connection or Run as owned by a node.
type Seat struct {
	// Kind is one of this package's Kind constants. Identity is the digest that identifies the item.
	Kind, Identity string
	// About is a readable description without secrets.
	About string
	// Epoch is the owner's membership epoch. Of two nodes that claim an item, the one with the
	// higher epoch joined later.
	Epoch int64
	Since time.Time
}
