package admin

import (
	"cmp"
	"context"
	"slices"

	"github.com/psych-systems/psych-go/internal/tenant/registry"
)

// maxReached limits each list of a [Reach].
const maxReached = 1000

// Reach describes the tenants that can start a Spec once it is published.
type Reach struct {
	// Count is the number of those that have a policy or are the Spec's owner, and Tenants names the first 1,000.
	Tenants []string `json:"tenants"`
	Count   int      `json:"count"`
	// Unlisted reports that every tenant without a policy of its own can start the Spec too.
	Unlisted bool `json:"unlisted"`
	// Replaces names the first 1,000 tenants that have their own Spec of that name. A platform Spec takes precedence.
	Replaces []string `json:"replaces"`
}

// SpecReach returns the tenants that the publication of a name for a tenant or for [Platform] reaches. The Spec need
// not exist. For example, a platform Spec named "refunds" does not reach a tenant whose policy has specs: [support].
func (c Client) SpecReach(ctx context.Context, tenant, name string) (Reach, error) {
	_, err := c.beginRead(ctx, tenant)
	if err = cmp.Or(err, checkName("spec", name)); err != nil {
		return Reach{}, err
	}
	policy := c.host.Planes.Policy()
	reach := Reach{Tenants: []string{}, Replaces: []string{}}
	candidates := []string{tenant}
	if tenant == Platform {
		candidates = policy.Names()
		reach.Unlisted = policy.CheckSpec(Platform, name) == nil
		owners := c.ownersOf(name)
		reach.Replaces = append(reach.Replaces, owners[:min(len(owners), maxReached)]...)
	} else if c.findSpec(Platform, name).Name != "" {
		return reach, nil // the platform's Spec takes precedence
	}
	for _, candidate := range candidates {
		if candidate != Platform && policy.CheckSpec(candidate, name) == nil {
			reach.Count++
			if reach.Count <= maxReached {
				reach.Tenants = append(reach.Tenants, candidate)
			}
		}
	}
	return reach, nil
}

// ownersOf returns the sorted tenants that have their own Spec with a name, and may use that name.
func (c Client) ownersOf(name string) []string {
	policy := c.host.Planes.Policy()
	var owners []string
	for _, own := range c.host.ListAll(registry.KindSpec) {
		if own.Name == name && own.Tenant != Platform && policy.CheckSpec(own.Tenant, name) == nil {
			owners = append(owners, own.Tenant)
		}
	}
	slices.Sort(owners)
	return owners
}

// checkKeepsTenantSpecs enforces [Client.KeepingTenantSpecs]. An operator who edits one tenant's Spec and forgets to name
// the tenant would give all tenants that copy, and its servers would get their secrets. If the platform already has
// the name, the tenants' own Specs are not in use, and so nothing is replaced.
func (c Client) checkKeepsTenantSpecs(tenant, name string) error {
	if !c.keepsTenantSpecs || tenant != Platform || c.findSpec(Platform, name).Name != "" {
		return nil
	}
	owners := c.ownersOf(name)
	if len(owners) == 0 {
		return nil
	}
	return conflict("no tenant is named, so this would replace the Spec %q of every tenant that has its own, such as %q; "+
		"name the tenant with tenant=NAME (--tenant NAME), or replace them all with tenant=* (--tenant '*')", name, owners[0])
}
