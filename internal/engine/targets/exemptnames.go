package targets

import (
	"context"
	"fmt"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/spec"
)

// CheckAgentNames fails if a tenant's admin has published a Version with a sub-agent whose name is now exempt from approval.
func (t *Targets) CheckAgentNames(ctx context.Context, tenant string, version spec.Version) error {
	tree := version.Tree()
	if len(tree) == 1 {
		return nil
	}
	var names []string
	for _, member := range tree {
		for _, agent := range member.Spec().Agents {
			names = append(names, agent.Name)
		}
	}
	for _, name := range names {
		check := func(exempt policy.Exemptions) error { return exempt.CheckAgent(name) }
		if err := t.checkNotExempt(ctx, tenant, published(version), check); err != nil {
			return err
		}
	}
	return nil
}

// checkNotExempt repeats a check that a Spec of a tenant's admin has passed when it was published. The operator may have
// added an exemption since, such as never: ["docs__*"] for its own server, which would also free the admin's server "docs".
func (t *Targets) checkNotExempt(ctx context.Context, tenant string, find func() (specSource, error), check func(policy.Exemptions) error) error {
	checkCurrent := func() error { return check(t.Planes.Exemptions(tenant)) }
	if checkCurrent() == nil {
		return nil
	}
	source, err := find()
	if err != nil {
		return unknownSource(err)
	}
	restricted, err := t.hasTenantAdminsNames(ctx, tenant, source)
	if err != nil {
		return unknownSource(err)
	}
	if !restricted {
		return nil
	}
	if err := t.Registry.RetryDenied(ctx, tenant, checkCurrent); err != nil {
		return failure.New(failure.KindAccessDenied, fmt.Sprintf("the Spec %q is from the tenant's admin, and %v", source.name, err), err)
	}
	return nil
}

// hasTenantAdminsNames reports whether the tenant's admin has chosen the names in a Spec. An admin may also try an unedited
// copy of the operator's Spec as a draft, and its names are then the operator's.
func (t *Targets) hasTenantAdminsNames(ctx context.Context, tenant string, source specSource) (bool, error) {
	if source.draft && source.draftByOperator {
		return false, nil
	}
	if source.draft {
		byOperator, err := t.Authors.IsByOperator(ctx, tenant, source.name, source.hash)
		return !byOperator, err
	}
	hasOwn, err := t.Authors.HasOwnSpec(ctx, tenant, source.name, source.hash)
	if err != nil || !hasOwn {
		return false, err
	}
	return t.Authors.IsByTenantAdmin(ctx, tenant, source.name, source.hash)
}
