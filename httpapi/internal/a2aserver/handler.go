// Package a2aserver serves a published Spec as an agent of the A2A protocol, versions 1.0 and 0.3.
//
// A task is a Run and a context is a conversation. The package stores no tasks: it derives each one from the
// journal, so any process can serve any request. A task's first artifact holds the model's latest response,
// and a finished task has another for each of its files.
package a2aserver

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"

	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/core/waitkind"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
)

// cancelWait is how long CancelTask waits for the Run's owner to stop it.
const cancelWait = 10 * time.Second

// Handler implements the A2A methods for one authenticated request.
type Handler struct {
	agentrun.Agent

	// URL is the agent's external URL.
	URL string
	// Accepting fails if this process accepts no new Runs.
	Accepting func() error
	// LimitWait returns a child of ctx that is done when a blocking request must respond with the task's current state.
	LimitWait func(ctx context.Context) (context.Context, context.CancelFunc)

	// refused means that the request's message answered a wait which had ended.
	refused bool
}

func errorf(kind error, format string, arguments ...any) error {
	return a2a.NewError(kind, fmt.Sprintf(format, arguments...))
}

// checkTenant rejects a request that names a tenant other than that of its token.
func (h *Handler) checkTenant(tenant string) error {
	if tenant != "" && tenant != h.Caller.Scope.Tenant {
		return errorf(a2a.ErrInvalidParams, "tenant must be empty or the tenant of the token")
	}
	return nil
}

// find checks that a task belongs to the Spec and that the caller may see it. Every method that takes a task ID
// starts with it.
func (h *Handler) find(ctx context.Context, tenant string, id a2a.TaskID) (journal.RunInfo, error) {
	if err := h.checkTenant(tenant); err != nil {
		return journal.RunInfo{}, err
	}
	if id == "" {
		return journal.RunInfo{}, errorf(a2a.ErrInvalidParams, "the task ID is missing")
	}
	info, err := h.Find(ctx, string(id))
	if errors.Is(err, agentrun.ErrNotFound) {
		err = errorf(a2a.ErrTaskNotFound, "there is no task %.80q", id)
	}
	return info, err
}

// load returns the current state of a task that find accepts.
func (h *Handler) load(ctx context.Context, tenant string, id a2a.TaskID) (*agentrun.Snapshot, error) {
	info, err := h.find(ctx, tenant, id)
	if err != nil {
		return nil, err
	}
	return h.Load(ctx, info.RunID, agentrun.Latest)
}

// GetTask implements the A2A method.
func (h *Handler) GetTask(ctx context.Context, request *a2a.GetTaskRequest) (*a2a.Task, error) {
	if err := checkHistoryLength(request.HistoryLength); err != nil {
		return nil, err
	}
	run, err := h.load(ctx, request.Tenant, request.ID)
	if err != nil {
		return nil, err
	}
	return h.task(ctx, run, request.HistoryLength), nil
}

// CancelTask implements the A2A method. Repeating it returns the cancelled task.
func (h *Handler) CancelTask(ctx context.Context, request *a2a.CancelTaskRequest) (*a2a.Task, error) {
	info, err := h.find(ctx, request.Tenant, request.ID)
	if err != nil {
		return nil, err
	}
	rejected := h.Decide(ctx, info.RunID, info.Scope, agentrun.Decision{Action: waitkind.Cancel})
	run, err := h.Load(ctx, info.RunID, agentrun.Latest)
	if err != nil {
		return nil, err
	}
	if rejected != nil && run.Finished == nil {
		return nil, rejected
	}
	waiting, stop := context.WithTimeout(ctx, cancelWait)
	defer stop()
	if run, err = h.await(waiting, run); err != nil {
		return nil, err
	}
	task := h.task(ctx, run, nil)
	if state := task.Status.State; state.Terminal() && state != a2a.TaskStateCanceled {
		return nil, errorf(a2a.ErrTaskNotCancelable, "task %s has already finished (%s)", task.ID, state)
	}
	return task, nil
}

// await returns a Run's state once it is suspended or finished, or the latest known state if the request cannot
// wait any longer.
func (h *Handler) await(ctx context.Context, run *agentrun.Snapshot) (*agentrun.Snapshot, error) {
	waiting, stop := h.LimitWait(ctx)
	defer stop()
	rested, err := h.Await(waiting, run, nil)
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), runstore.Timeout)
		defer cancel()
		return run, h.Restore(ctx, run)
	}
	return rested, err
}

// SendMessage implements the A2A method.
func (h *Handler) SendMessage(ctx context.Context, request *a2a.SendMessageRequest) (a2a.StreamResponse, error) {
	run, err := h.receive(ctx, request)
	if err == nil && !request.Config.ReturnImmediately {
		run, err = h.await(ctx, run)
	}
	if err != nil {
		return a2a.StreamResponse{}, err
	}
	return a2a.StreamResponse{Event: h.task(ctx, run, request.Config.HistoryLength)}, nil
}

// SendStreamingMessage implements the A2A method.
func (h *Handler) SendStreamingMessage(ctx context.Context, request *a2a.SendMessageRequest) iter.Seq2[a2a.Event, error] {
	return func(yield func(a2a.Event, error) bool) {
		run, err := h.receive(ctx, request)
		switch {
		case err != nil:
			yield(nil, err)
		case yield(h.task(ctx, run, request.Config.HistoryLength), nil) && !run.Standing.Status.Rests():
			h.stream(ctx, run, yield)
		}
	}
}

// SubscribeToTask implements the A2A method. The stream of a task that is waiting for input stays open
// until the task has continued and stopped again.
func (h *Handler) SubscribeToTask(ctx context.Context, request *a2a.SubscribeToTaskRequest) iter.Seq2[a2a.Event, error] {
	return func(yield func(a2a.Event, error) bool) {
		run, err := h.load(ctx, request.Tenant, request.ID)
		switch {
		case err != nil:
			yield(nil, err)
		case run.Finished != nil:
			yield(nil, errorf(a2a.ErrUnsupportedOperation, "task %s has finished; read it with GetTask", run.RunID))
		case yield(h.task(ctx, run, nil), nil):
			h.stream(ctx, run, yield)
		}
	}
}

// GetExtendedAgentCard implements the A2A method.
func (h *Handler) GetExtendedAgentCard(_ context.Context, request *a2a.GetExtendedAgentCardRequest) (*a2a.AgentCard, error) {
	if err := h.checkTenant(request.Tenant); err != nil {
		return nil, err
	}
	return Card(h.Version, h.URL), nil
}

// errNoPush is the error of every push notification method, whether or not its task exists.
var errNoPush = a2a.NewError(a2a.ErrPushNotificationNotSupported, "push notifications are not supported; use SubscribeToTask, or the tenant's webhooks")

// noPush is a push notification method.
func noPush[Request any](context.Context, *Request) (any, error) { return nil, errNoPush }
