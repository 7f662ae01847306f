package admin

import (
	"cmp"
	"context"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/tenant/registry"
	"github.com/psych-systems/psych-go/messages"
)

// Erase deletes all data of a principal, which takes at least three seconds. It calls [Client.StartErasure] and
// [Client.FinishErasure].
func (c Client) Erase(ctx context.Context, scope messages.Scope) error {
	if err := c.StartErasure(ctx, scope); err != nil {
		return err
	}
	return c.FinishErasure(ctx, scope)
}

// EraseTenant deletes all data of a tenant and its principals, which takes at least three seconds. It calls
// [Client.StartTenantErasure] and [Client.FinishErasure].
func (c Client) EraseTenant(ctx context.Context, tenant string) error {
	if err := c.StartTenantErasure(ctx, tenant); err != nil {
		return err
	}
	return c.FinishErasure(ctx, messages.Scope{Tenant: tenant})
}

// StartErasure revokes a principal's grants and stored tokens, and durably records that its data must be deleted. Every
// serving runtime then works on the erasure until it has finished. The principal can start Runs again afterwards.
//
// A scope without a principal may come from a failed lookup of the user, so it is an error.
func (c Client) StartErasure(ctx context.Context, scope messages.Scope) error {
	if scope.Principal == "" {
		const message = "cannot erase a user, because the principal is empty; to erase the whole tenant, call EraseTenant or StartTenantErasure"
		return failure.New(failure.KindInvalidArguments, message, nil)
	}
	return c.startErasure(ctx, scope)
}

// StartTenantErasure is like [Client.StartErasure] for a whole tenant, and needs the operator role. The tenant is denied
// permanently, even if a file or an identity provider names it.
func (c Client) StartTenantErasure(ctx context.Context, tenant string) error {
	return c.startErasure(ctx, messages.Scope{Tenant: tenant})
}

func (c Client) startErasure(ctx context.Context, scope messages.Scope) error {
	if err := c.checkScope(scope); err != nil {
		return err
	}
	return c.data.StartErasure(ctx, c.caller.Scope, scope, func() error {
		if scope.Principal == "" {
			return c.checkRemoval(scope.Tenant)
		}
		for _, token := range c.host.List(registry.KindToken, scope.Tenant) {
			if err := c.checkRevoke(token); err != nil && token.Principal == scope.Principal {
				return err
			}
		}
		if marker := registry.Marker(registry.KindPurge, scope.Tenant, scope.Principal); c.host.Get(marker.ResourceKey) == nil {
			return cmp.Or(c.checkNotErased(scope.Tenant), c.checkQuota(marker.ResourceKey))
		}
		return c.checkNotErased(scope.Tenant)
	})
}

// FinishErasure cancels the Runs and deletes the data of a scope whose erasure was started. It returns
// nil once the scope has no unfinished erasure. After an error, serving runtimes continue the work.
func (c Client) FinishErasure(ctx context.Context, scope messages.Scope) error {
	if err := c.checkScope(scope); err != nil {
		return err
	}
	return c.data.FinishErasure(ctx, scope)
}

// Erasure is an erasure that has not finished.
type Erasure struct {
	Scope     messages.Scope `json:"scope"`
	StartedAt time.Time      `json:"started_at"`
}

// Erasures lists the unfinished erasures that the caller may see, oldest first.
func (c Client) Erasures(ctx context.Context) ([]Erasure, error) {
	if _, err := c.beginRead(ctx, c.caller.Scope.Tenant); err != nil {
		return nil, err
	}
	visible := []Erasure{}
	for _, erasure := range c.host.Erasures() {
		if c.manages(erasure.Scope.Tenant) {
			visible = append(visible, Erasure{erasure.Scope, erasure.StartedAt})
		}
	}
	return visible, nil
}

func (c Client) checkScope(scope messages.Scope) error {
	if scope.Principal == "" {
		return c.CheckWrite(scope.Tenant)
	}
	return cmp.Or(c.CheckWrite(scope.Tenant), checkPrincipal(scope.Principal))
}

func (c Client) checkNotErased(tenant string) error {
	if c.host.Planes.Policy().Erased(tenant) {
		return conflict("tenant %q was erased", tenant)
	}
	return nil
}
