package engine

import (
	"cmp"
	"context"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/messagecontext"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// children implements run.Children with the runtime's scheduler, which is created after the Runs' supervisor.
type children struct{ e *Engine }

func (c children) Start(ctx context.Context, id string, first journal.RunStarted, version spec.Version) error {
	if err := cmp.Or(c.e.Planes.Policy().CheckTenant(first.Scope.Tenant), c.e.adminHost.CheckErasure(first.Scope)); err != nil {
		return failure.New(failure.KindAccessDenied, err.Error(), err)
	}
	now := c.e.Clock()
	first.Context = messagecontext.Text(version, &first, cmp.Or(c.e.hooks.TaskTime, now), "")
	return c.e.Scheduler.StartChild(ctx, id, first, version, now)
}

func (c children) Adopt(id, tenant string) { c.e.Scheduler.Adopt(id, tenant) }

func (c children) Resume(ctx context.Context, id string) error {
	_, err := c.e.Scheduler.Resume(ctx, id, c.e.newUnrequestedHandle(id), nil)
	if failure.KindOf(err) == failure.KindBusy {
		return nil // another process has resumed it
	}
	return err
}

func (c children) Cancel(id string) { c.e.Scheduler.Cancel(id) }
