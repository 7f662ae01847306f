package admin

import (
	"context"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
)

// DeleteRun deletes a finished or damaged Run and writes an audit record. The caller must be an admin of the
// Run's tenant or of the platform, or the Run's owner if the tenant's policy permits that. The error
// for an unfinished Run matches [journal.ErrUnfinished].
func (c Client) DeleteRun(ctx context.Context, id string) error {
	found, err := c.data.Store.Runs(ctx, journal.Query{RunID: id, Limit: 1})
	if err != nil {
		return runstore.Failure(err)
	}
	if id == "" || len(found) == 0 {
		return notFound("run", id)
	}
	if err := c.host.Sync(ctx); err != nil {
		return err
	}
	switch owner := found[0].Scope; {
	case c.caller.Is(access.Admin) && c.manages(owner.Tenant):
	case !c.caller.Sees(owner):
		return notFound("run", id)
	case owner != c.caller.Scope:
		return denied("only its owner or an admin may delete a run")
	case c.host.Planes.Policy().OnlyAdminsDelete(owner.Tenant):
		return denied("the tenant's policy lets only admins delete runs")
	}
	audit, err := c.auditLog()
	if err != nil {
		return err
	}
	return runstore.Delete(ctx, c.data.Store, c.data.Features, audit, c.caller.Scope, id)
}
