package run

import (
	"context"

	"go.opentelemetry.io/otel/trace"

	"github.com/psych-systems/psych-go/internal/base/async"
	"github.com/psych-systems/psych-go/internal/core/hostcall"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/internal/core/tracecontext"
)

func (r *run) runHostTool(e runHostTool) {
	hosts := r.deps.Hosts
	scope := r.drive.Scope
	call := hostcall.Call[HostResult]{
		Function: func(ctx context.Context) (HostResult, error) { return hosts.Call(ctx, scope, e.name, e.arguments) },
		Name:     e.name,
		RunID:    r.drive.RunID,
		CallID:   e.callID,
		ReadOnly: e.readOnly,
		Timeout:  e.timeout,
		Stalled:  r.deps.stalled,
		Clock:    r.deps.Clock,
		Logger:   r.deps.Logger,
	}
	if !e.uninterruptible && r.drive.Client == nil {
		left := r.deadline.Sub(r.deps.Clock())
		call.Latest = r.deadline.Add(-answerTime(left))
		if e.readOnly {
			call.Latest = r.machine.readDeadline(call.Latest)
		}
	}
	info := toolcall.Info{RunID: r.drive.RunID, CallID: e.callID, Metadata: r.machine.log.Started.Metadata}
	span := r.spanOfCall(e.callID)
	store := r.store
	cancel := async.Go(r.work, 0,
		func(ctx context.Context) (HostResult, error) {
			if err := store.Confirm(ctx); err != nil {
				return HostResult{}, err
			}
			ctx = toolcall.WithInfo(ctx, info)
			return call.Do(trace.ContextWithSpanContext(ctx, span))
		},
		func(result HostResult, err error) any { return hostToolDone{e.callID, result, err} })
	if !e.uninterruptible {
		r.onStopWork(cancel)
	}
}

// spanOfCall returns the span context that becomes the parent of a tool's own spans. If the runtime does not trace,
// the call has no span, so the result is the span of the Run's caller, if any.
func (r *run) spanOfCall(callID string) trace.SpanContext {
	traced := r.traceContext()
	if r.deps.TraceParent == nil {
		return traced.Caller()
	}
	return tracecontext.Parse(traced.Join(r.deps.TraceParent(r.drive.RunID, callID))).WithRemote(false)
}
