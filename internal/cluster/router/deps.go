package router

import (
	"context"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/actors/supervision"
	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/messages"
)

// Name is the actor name of each node's router.
const Name = "router"

// Locator finds the node that owns a connection.
type Locator interface {
	// Locate returns the address of the node that owns the connection with the given key digest, and assigns
	// an owner if there is none. It fails if no node is reachable.
	Locate(ctx context.Context, digest string) (address string, err error)
}

// Peer is one instance of a cluster node.
type Peer struct {
	// ID identifies the instance, and changes when the node restarts. Node is the node's name, and Address is
	// the address of its actor system.
	ID, Node, Address string
	// Epoch identifies the node's current lease; 0 means unknown.
	Epoch int64
}

// Deps holds a router's dependencies and limits.
type Deps struct {
	Locator Locator
	// Pool is the local pool actor.
	Pool *actor.PID
	// Self is this node, as its peers know it.
	Self Peer
	// Carrier is the name of each node's carrier.
	Carrier string
	// Valid reports whether this node holds its lease; nil means always. While it is false,
	// new tool calls and catalogue requests fail without being sent.
	Valid func() bool
	// Reached is called when a peer stops responding, and each time it responds.
	Reached func(id string, ok bool)
	// Budget limits how long a request may wait for a node to accept it, and how long that node may be silent;
	// 0 means 18 seconds, twice a node's lease.
	Budget time.Duration
	// MaxOpen and MaxBytes limit the number and total size of the requests in flight to one node; 0 means 4096
	// and 64 MiB.
	MaxOpen, MaxBytes int
	// MaxKept limits the cache of other nodes' tool lists, in bytes; 0 means 64 MiB.
	MaxKept int
	// Review applies this node's pins to another node's tool list, because that node may have other pins or none.
	// It must not block. Nil accepts every list.
	Review func(*messages.Target, *messages.Snapshot) *messages.Snapshot
	// Clock returns the current time.
	Clock  func() time.Time
	Logger *zap.Logger
	// Middleware wraps the actor's Receive, inside all other middleware.
	Middleware []actor.ReceiverMiddleware
	// Delivery wraps message delivery. A message that it drops counts as never received.
	Delivery []actor.ReceiverMiddleware
	// Observe receives the supervision decisions about the actor; see [supervise.Watch].
	Observe func(supervision.Event)
	// Memory lets a Run delay the acknowledgement of a large result. It may be nil.
	Memory *membudget.Budget
}

const (
	defaultBudget   = 18 * time.Second
	defaultMaxOpen  = 4096
	defaultMaxBytes = 64 << 20
	defaultMaxKept  = 64 << 20
)

func (d Deps) withDefaults() Deps {
	if d.Valid == nil {
		d.Valid = func() bool { return true }
	}
	if d.Budget <= 0 {
		d.Budget = defaultBudget
	}
	for field, standard := range map[*int]int{
		&d.MaxOpen:  defaultMaxOpen,
		&d.MaxBytes: defaultMaxBytes,
		&d.MaxKept:  defaultMaxKept,
	} {
		if *field <= 0 {
			*field = standard
		}
	}
	return d
}

// MembersChanged lists the cluster's current members, including this node.
type MembersChanged struct{ Peers []Peer }

// Moved reports that this node no longer owns the connection with the given key digest.
type Moved struct{ Digest string }

// Unreachable reports that the link to an address has closed.
type Unreachable struct{ Address string }
