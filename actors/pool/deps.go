package pool

import (
	"context"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/actors/supervision"
	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/messages"
)

// Deps holds a pool's dependencies and limits.
type Deps struct {
	// Connection returns the props of a key's connection actor.
	Connection func(key messages.PoolKey) *actor.Props
	// Admit checks each request against the tenant's policy before it is routed; nil admits
	// all. It must not block.
	Admit func(key messages.PoolKey, target *messages.Target) error
	// CatchUp, if not nil, loads the latest policy. A request that Admit rejects may come from a node that has a newer
	// policy than this one, so the pool calls CatchUp on a worker goroutine, and then checks the request again.
	CatchUp func(context.Context) error
	// Opened and Ended, if not nil, are called when a connection is created and when it terminates. They must
	// not block.
	Opened, Ended func(key messages.PoolKey)
	// MaxConnections limits the pool's size; 0 means 10,000. MaxPerTenant limits one tenant's connections; 0
	// means 90% of MaxConnections.
	MaxConnections, MaxPerTenant int

	Logger *zap.Logger
	// Middleware wraps the actor's Receive, inside all other middleware.
	Middleware []actor.ReceiverMiddleware
	// Delivery is middleware that runs before the actor records a request as pending, so that fault injection can
	// simulate a lost message. A message that it drops is neither routed nor responded to.
	Delivery []actor.ReceiverMiddleware
	// Observe receives the actor's supervision decisions.
	Observe func(supervision.Event)
}

func (d Deps) watch() supervise.Watch {
	return supervise.Watch{Logger: d.Logger, Observe: d.Observe}
}

const defaultMaxConnections = 10_000
