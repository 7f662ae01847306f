package carrier

import (
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/actors/supervision"
	"github.com/psych-systems/psych-go/internal/base/membudget"
)

// Name is the actor name of each node's carrier.
const Name = "carrier"

// Deps holds a carrier's dependencies and limits.
type Deps struct {
	// Pool is the local pool actor.
	Pool *actor.PID
	// Self is the member ID of this instance of the node.
	Self string
	// Owns reports whether this node owns the connection with the given key digest.
	Owns func(digest string) bool
	// Valid reports whether this node currently holds its lease.
	Valid func() bool
	// Epoch returns the epoch of the node's current lease; nil accepts requests for any epoch.
	Epoch func() int64
	// MaxOpen limits the open requests from one node; 0 means 4096.
	MaxOpen int
	// Clock returns the current time.
	Clock  func() time.Time
	Logger *zap.Logger
	// Middleware wraps the actor's Receive.
	Middleware []actor.ReceiverMiddleware
	// Delivery wraps message delivery. A message that it drops counts as never received.
	Delivery []actor.ReceiverMiddleware
	// Observe receives the supervision decisions about the actor; see [supervise.Watch].
	Observe func(supervision.Event)
	// Memory is charged for a result until its Run has recorded it. It may be nil.
	Memory *membudget.Budget
}

// MembersChanged lists the IDs of the cluster's members. The carrier ignores this message, because a node that
// has lost its lease may still fetch its results.
type MembersChanged struct{ IDs []string }

// Disowned reports that this node no longer owns the connection with the given key digest.
type Disowned struct{ Digest string }

// Load requests the number of open requests. The response is an int.
type Load struct{}

const defaultMaxOpen = 4096
