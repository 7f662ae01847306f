package admin

import (
	"context"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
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
	if err := c.checkMayDelete(found[0].Scope, notFound("run", id)); err != nil {
		return err
	}
	audit, err := c.auditLog()
	if err != nil {
		return err
	}
	return runstore.Delete(ctx, c.data.Store, c.data.Features, audit, c.caller.Scope, id)
}

// DeleteConversation is like [Client.DeleteRun] for all Runs of one of owner's conversations, newest first. id is
// [journal.Conversation.ID]. It does nothing if owner has no such conversation, and fails if a Run is unfinished and not damaged.
func (c Client) DeleteConversation(ctx context.Context, owner messages.Scope, id string) error {
	if id == "" || owner.Tenant == "" { // a search would take those for "any"
		return notFound("conversation", id)
	}
	hidden := denied("only its owner or an admin may delete a conversation")
	if err := c.host.Sync(ctx); err != nil {
		return err
	}
	if err := c.checkMayDelete(owner, hidden); err != nil {
		return err
	}
	audit, err := c.auditLog()
	if err != nil {
		return err
	}
	return runstore.ConversationDeletion{
		Store:    c.data.Store,
		Features: c.data.Features,
		Log:      audit,
		Actor:    c.caller.Scope,
		Owner:    owner,
		ID:       id,
		// The policy may change during the deletion, and an owner without a principal matches the Runs of all users.
		Authorize: func(ctx context.Context, runs []journal.RunInfo) error {
			err := c.host.Sync(ctx)
			for i := 0; i < len(runs) && err == nil; i++ {
				err = c.checkMayDelete(runs[i].Scope, hidden)
			}
			return err
		},
	}.Do(ctx)
}

// checkMayDelete fails unless the caller may delete the Runs of owner. hidden is the error if the caller does not see them.
func (c Client) checkMayDelete(owner messages.Scope, hidden error) error {
	switch {
	case c.caller.Is(access.Admin) && c.manages(owner.Tenant):
		return nil
	case !c.caller.Sees(owner):
		return hidden
	case owner != c.caller.Scope:
		return denied("only its owner or an admin may delete a run")
	case c.host.Planes.Policy().OnlyAdminsDelete(owner.Tenant):
		return denied("the tenant's policy lets only admins delete runs")
	default:
		return nil
	}
}
