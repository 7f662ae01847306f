package engine

import (
	"context"
	"errors"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/internal/engine/admission"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
)

var errNoPool = failure.New(failure.KindSpecInvalid, "the runtime has no connections: Options.MCP is not set", nil)

// defaultRequestTimeout limits a request to the pool if the caller's context has no deadline.
const defaultRequestTimeout = time.Minute

// ask sends a request to the connection pool and waits for the response. On a cluster node, the router
// forwards the request to the nodes that own the affected connections.
func ask[Response any](ctx context.Context, e *Engine, request any) (Response, error) {
	return askAt[Response](ctx, e, e.front, request)
}

// askAt is like ask, but sends to the given actor, which is nil in a runtime without MCP.
func askAt[Response any](ctx context.Context, e *Engine, at *actor.PID, request any) (Response, error) {
	var none Response
	if at == nil {
		return none, errNoPool
	}
	if e.isClosed() {
		return none, runstore.ErrClosed
	}
	if _, bounded := ctx.Deadline(); !bounded {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, defaultRequestTimeout)
		defer cancel()
	}
	response, err := supervise.Ask(ctx, e.system.Root, at, request)
	if typed, ok := response.(Response); ok && err == nil {
		return typed, nil
	}
	cause := ctx.Err()
	if errors.Is(cause, context.Canceled) {
		return none, failure.New(failure.KindCancelled, "the request was cancelled", cause)
	}
	if cause != nil {
		return none, failure.New(failure.KindDeadlineExceeded, "the connection timed out", cause)
	}
	return none, failure.New(failure.KindMcpServerUnreachable, "the connection timed out", err)
}

func newRequestID() string { return admission.NewRunID() }
