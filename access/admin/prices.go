package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/spec"
)

// maxPriceWarnings limits the warnings about the missing prices of one document.
const maxPriceWarnings = 10

// SpecWarnings returns [spec.Version.Warnings], and describes the models that the Version could not use if it were published
// for a tenant or for [Platform], because they have no price and a max_cost applies.
func (c Client) SpecWarnings(ctx context.Context, tenant string, version spec.Version) ([]string, error) {
	if _, err := c.beginRead(ctx, tenant); err != nil {
		return nil, err
	}
	return slices.Concat(version.Warnings(), c.priceWarnings(version, c.costBudgetOf(tenant, version.Name()))), nil
}

// costBudgetOf describes a budget with a max_cost that applies to an owner's Spec, or returns "".
func (c Client) costBudgetOf(owner, name string) string {
	current := c.host.Planes.Policy()
	tenants := []string{owner}
	if owner == Platform {
		tenants = current.Names()
	}
	for _, tenant := range tenants {
		if policy.LimitsCost(spec.Limits{}, current.Budget(tenant)) && current.CheckSpec(tenant, name) == nil {
			return fmt.Sprintf("the budget of tenant %q", tenant)
		}
	}
	return ""
}

// priceWarnings describes the models without a price that a Version and its sub-agents use under a max_cost. limit describes
// the max_cost that already applies to the Version, or is "".
func (c Client) priceWarnings(version spec.Version, limit string) (warnings []string) {
	definition := version.Spec()
	if definition.Limits.MaxCost > 0 {
		limit = "limits.max_cost"
	}
	for _, candidate := range definition.Model.Candidates() {
		endpoint := cmp.Or(candidate.Endpoint, policy.DefaultModel)
		if limit != "" && !c.host.HasPrice(endpoint, candidate.Model) {
			warnings = append(warnings, fmt.Sprintf("model %q has no price, so %s makes every request to it fail; "+
				"choose another model, or have an operator add it to the prices of model endpoint %q", candidate.Model, limit, endpoint))
		}
	}
	for _, agent := range definition.Agents {
		if child, found := version.Agent(agent.Name); found {
			warnings = append(warnings, c.priceWarnings(child, limit)...)
		}
	}
	return firstDistinct(warnings)
}

// budgetWarnings describes the models of a tenant's Specs that a new policy's budget would make unusable.
func (c Client) budgetWarnings(name string, settings policy.Tenant) (warnings []string) {
	if !policy.LimitsCost(spec.Limits{}, settings.Budget) {
		return nil
	}
	update := new(policy.Policy).Update(true)
	if update.Set(name, settings, func(string, error) {}) != nil {
		return nil
	}
	proposed := update.Policy()
	for _, version := range c.publishedFor(name) {
		if proposed.CheckSpec(name, version.Name()) == nil {
			warnings = append(warnings, c.priceWarnings(version, "the budget's max_cost")...)
		}
	}
	return firstDistinct(warnings)
}

func firstDistinct(warnings []string) []string {
	slices.Sort(warnings)
	warnings = slices.Compact(warnings)
	return warnings[:min(len(warnings), maxPriceWarnings)]
}
