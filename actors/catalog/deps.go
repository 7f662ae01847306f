package catalog

import (
	"context"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/tenant/relabel"
	"github.com/psych-systems/psych-go/messages"
)

// Source is the connection's current session. It is safe for concurrent use.
type Source interface {
	// Epoch returns the session's number, and whether a session is open.
	Epoch() (epoch uint64, open bool)
	// ListTools fetches all pages of the tool list, with its own timeout. If the list matches previousEtag,
	// the result is marked unchanged and has no tools. If wanted is true, a caller is waiting for the list, so
	// the user may be prompted for consent.
	ListTools(ctx context.Context, previousEtag string, wanted bool) (*messages.Listing, error)
	// Watch receives list_changed notifications until the stream ends. It calls opened when the stream opens and
	// changed for each notification, from any goroutine. again is false if the server offers no such stream.
	Watch(ctx context.Context, opened, changed func()) (again bool, err error)
	// Awaits returns an error that explains why requests are waiting for the user's consent or for capacity, or
	// nil if they are not.
	Awaits() error
	// ProtocolVersion and Instructions return values from the server's handshake.
	ProtocolVersion() string
	Instructions() string
}

// Deps holds a catalog's dependencies and settings.
type Deps struct {
	Source Source
	// TTL is how long a list stays fresh if the server specifies no TTL; 0 means 5 minutes.
	TTL time.Duration
	// Spread returns the maximum random delay of a background fetch, which keeps catalogs from fetching all at
	// the same time. Nil means no delay.
	Spread func() time.Duration
	// Review returns the part of a list that a target's caller may use. It is called for each response, unless the
	// request is for the unreviewed list, and must not block. Nil returns the whole list.
	Review func(*messages.Target, *messages.Snapshot) *messages.Snapshot
	// Inspect is called on a worker with each new list, before the list is served. If it fails, so does the fetch,
	// unless the list is unchanged. It may be nil.
	Inspect func(context.Context, *messages.Snapshot) (relabel.Inspection, error)
	Logger  *zap.Logger
	// Middleware wraps the actor's Receive, inside all other middleware.
	Middleware []actor.ReceiverMiddleware
	// Delivery wraps message delivery. A message that it drops counts as never received.
	Delivery []actor.ReceiverMiddleware
}

func (d Deps) withDefaults() Deps {
	if d.TTL <= 0 {
		d.TTL = 5 * time.Minute
	}
	if d.Spread == nil {
		d.Spread = func() time.Duration { return 0 }
	}
	if d.Review == nil {
		d.Review = func(_ *messages.Target, snapshot *messages.Snapshot) *messages.Snapshot { return snapshot }
	}
	if d.Inspect == nil {
		d.Inspect = func(context.Context, *messages.Snapshot) (relabel.Inspection, error) {
			return relabel.Inspection{Done: true}, nil
		}
	}
	return d
}
