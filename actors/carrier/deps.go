package carrier

import (
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/actors/supervision"
	"github.com/psych-systems/psych-go/internal/base/memory"
)

// Name is by which a node's carrier is addressed.
const Name = "carrier"

// Deps is what a carrier is made from.
type Deps struct {
	// Pool is the node's own connections.
	Pool *actor.PID
	// Self names the life of the node, in membership.
	Self string
	// Owns reports whether the node owns the connection of a digest.
	Owns func(digest string) bool
	// Valid reports whether the node's lease holds at this moment.
	Valid func() bool
	// Epoch returns the epoch of the node's current lease; nil accepts requests for any epoch.
	Epoch func() int64
	// MaxOpen is how many questions of one node may be open; 0 is 4096.
	MaxOpen int
	// Clock is the time.
	Clock  func() time.Time
	Logger *zap.Logger
	// Middleware is around the actor's Receive.
	Middleware []actor.ReceiverMiddleware
	// Delivery is around the receipt of what is sent to the actor; what it keeps back
	// never reached it.
	Delivery []actor.ReceiverMiddleware
	// Observe is told what is decided of the actor where it fails; see
	// [supervision.Watch].
	Observe func(supervision.Event)
	// Memory is charged for a result until its Run has recorded it. It may be nil.
	Memory *memory.Budget
}

// MembersChanged lists the member IDs. The carrier ignores it: a node that has lost its
// lease may still fetch its results.
type MembersChanged struct{ IDs []string }

// Disowned tells that the node does not own the connection of a digest any more.
type Disowned struct{ Digest string }

// Load asks how much is open; the answer is the number of questions that are.
type Load struct{}

const defaultMaxOpen = 4096

func (d Deps) watch() supervision.Watch {
	return supervision.Watch{Logger: d.Logger, Observe: d.Observe}
}
