package router

import (
	"context"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/actors/supervision"
	"github.com/psych-systems/psych-go/internal/base/memory"
)

// Name is by which a node's router is addressed.
const Name = "router"

// Locator finds the node that owns a connection.
type Locator interface {
	// Locate returns the address of the node that owns the connection of a digest, and
	// has it own it where nobody does. It fails where no node can be asked.
	Locate(ctx context.Context, digest string) (address string, err error)
}

// Peer is a node of the cluster, in one life.
type Peer struct {
	// ID names the life, Node the node, and Address is where its actors are.
	ID, Node, Address string
	// Epoch identifies the node's current lease; 0 means unknown.
	Epoch int64
}

// Deps is what a router is made from.
type Deps struct {
	Locator Locator
	// Pool is the node's own connections.
	Pool *actor.PID
	// Self is the node itself, as its peers know it.
	Self Peer
	// Carrier is the name of each node's carrier.
	Carrier string
	// Valid reports whether this node holds its lease; nil means always. While it is false,
	// new tool calls and catalogue requests fail without being sent.
	Valid func() bool
	// Reached is called when a peer stops responding, and each time it responds.
	Reached func(id string, ok bool)
	// Budget is how long a question may be without a node that works at it, and how long
	// a node that works at it may be silent; 0 is 18 seconds, twice the lease of a
	// node.
	Budget time.Duration
	// MaxOpen is how many questions one node may have at once, and MaxBytes what they may
	// hold; 0 is 4096, and 64 MiB.
	MaxOpen, MaxBytes int
	// MaxKept is how many bytes of other nodes' tools are kept; 0 is 64 MiB.
	MaxKept int
	// Clock is the time.
	Clock  func() time.Time
	Logger *zap.Logger
	// Middleware is around the actor's Receive, inside of all other.
	Middleware []actor.ReceiverMiddleware
	// Delivery is around the receipt of what is sent to the actor; what it keeps back
	// never reached it.
	Delivery []actor.ReceiverMiddleware
	// Observe is told what is decided of the actor where it fails; see
	// [supervision.Watch].
	Observe func(supervision.Event)
	// Memory lets a Run delay the acknowledgement of a large result. It may be nil.
	Memory *memory.Budget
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
		&d.MaxOpen: defaultMaxOpen, &d.MaxBytes: defaultMaxBytes, &d.MaxKept: defaultMaxKept,
	} {
		if *field <= 0 {
			*field = standard
		}
	}
	return d
}

// MembersChanged tells the nodes that there are, the own one among them.
type MembersChanged struct{ Peers []Peer }

// Moved tells that the node does not own the connection of a digest any more.
type Moved struct{ Digest string }

// Unreachable tells that the link to an address broke.
type Unreachable struct{ Address string }

func (d Deps) watch() supervision.Watch {
	return supervision.Watch{Logger: d.Logger, Observe: d.Observe}
}
