package admin

import (
	"cmp"
	"context"

	"github.com/psych-systems/psych-go/internal/tenant/registry"
	"github.com/psych-systems/psych-go/spec"
)

// CheckSpec returns the error that a draft of a Version would get for a tenant or for [Platform]. An editor can call it
// while its user types: it stores nothing, contacts no server and does not count as a change. It reads no secret either,
// so only a draft or a publication notices one that was pasted into the Spec.
func (c Client) CheckSpec(ctx context.Context, tenant string, version spec.Version) error {
	if err := cmp.Or(c.CheckWrite(tenant), checkName("name", version.Name()), checkStorable(version)); err != nil {
		return err
	}
	if err := c.host.Sync(ctx); err != nil {
		return err
	}
	_, err := c.checkUnpublished(tenant, version)
	return err
}

// CheckTenant returns the error or the warnings of [Client.PutTenant], apart from those about the ETag and about a deleted
// tenant's data. It also warns of models that the policy's budget cannot price. It stores nothing.
func (c Client) CheckTenant(ctx context.Context, name string, policy []byte) (warnings []string, err error) {
	if err := c.CheckWrite(name); err != nil {
		return nil, err
	}
	settings, data, err := registry.ParseTenant(c.host.Config, name, policy)
	if err != nil {
		return nil, err
	}
	if err := c.checkReadable(ctx, settings, data); err != nil {
		return nil, err
	}
	if err := c.host.Sync(ctx); err != nil {
		return nil, err
	}
	if err := c.checkWritable(tenantKey(name)); err != nil {
		return nil, err
	}
	if _, err := c.checkPolicyChange(name, settings, data, nil); err != nil {
		return nil, err
	}
	return append(c.ruleWarnings(name, settings), c.budgetWarnings(name, settings)...), nil
}
