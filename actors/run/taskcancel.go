package run

import (
	"context"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/base/async"
	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/messages"
)

// taskCancelled reports that one request to cancel an MCP task has succeeded, failed or timed out.
type taskCancelled struct{}

func (r *run) cancelTasks(ctx actor.Context, e cancelTasks) {
	root := ctx.ActorSystem().Root
	deps := r.deps
	runID := r.drive.RunID
	own := r.sessions
	targets := r.targetFinder()
	r.cancelling = len(e.calls)
	for _, call := range e.calls {
		server := *r.machine.server(call.Started.Server)
		request := toolcall.CancelTask(&messages.CallTool{
			CallId:         call.CallID,
			Tool:           call.Started.Tool,
			RunId:          runID,
			Detach:         true,
			Omit:           server.OverrideFor(call.Started.Tool).Omit,
			IdempotencyKey: toolcall.Info{RunID: runID, CallID: call.CallID}.Key(),
		}, call.Task.ID)
		request.DeadlineUnixMs = deps.Clock().Add(toolcall.CancelTimeout).UnixMilli()
		async.Go(r.work, toolcall.CancelTimeout,
			func(ctx context.Context) (response any, err error) {
				if request.Target, err = targets.find(ctx, server); err != nil {
					return nil, err
				}
				own.add(request.GetTarget())
				return supervise.Ask(ctx, root, deps.Pool, request)
			},
			func(response any, err error) any {
				if done, ok := response.(*messages.CallDone); ok {
					err = done.GetFailure().Err()
				}
				if err != nil {
					deps.Logger.Warn("cannot cancel an MCP task", zap.String("run", runID), zap.String("server", server.Name), zap.Error(err))
				}
				return taskCancelled{}
			})
	}
}
