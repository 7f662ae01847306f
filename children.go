package psych

import (
	"cmp"
	"context"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/messagecontext"
	"github.com/psych-systems/psych-go/journal"
)

// children implements run.Children with the runtime's scheduler, which is created after the Runs' supervisor.
type children struct{ r *Runtime }

func (c children) Start(ctx context.Context, id string, first journal.RunStarted, version Version) error {
	if err := cmp.Or(c.r.planes.Policy().CheckTenant(first.Scope.Tenant), c.r.admin.CheckErasure(first.Scope)); err != nil {
		return failure.New(failure.KindAccessDenied, err.Error(), err)
	}
	now := c.r.clock()
	first.Context = messagecontext.Text(version, &first, cmp.Or(c.r.hooks.TaskTime, now), "")
	return c.r.scheduler.StartChild(ctx, id, first, version, now)
}

func (c children) Adopt(id, tenant string) { c.r.scheduler.Adopt(id, tenant) }

func (c children) Resume(ctx context.Context, id string) error {
	_, err := c.r.scheduler.Resume(ctx, id, c.r.newUnrequestedFollower(id), nil)
	if failure.KindOf(err) == failure.KindBusy {
		return nil // another process has resumed it
	}
	return err
}

func (c children) Cancel(id string) { c.r.scheduler.Cancel(id) }
