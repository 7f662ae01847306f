package preflight

import (
	"maps"
	"slices"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/internal/tenant/config"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/internal/tenant/registry"
	"github.com/psych-systems/psych-go/internal/tenant/rulecheck"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// valueWarnings names each tenant that lacks a value which a binding reads. files holds the published Specs.
func valueWarnings(deployed config.Config, files []spec.Version, found stored) (warnings []string) {
	if len(deployed.Bind) == 0 {
		return nil
	}
	policies := map[string]policy.Tenant{}
	for name, data := range found.policies {
		if settings, err := registry.DecodeTenant(data); err == nil { // otherwise the tenant is denied
			policies[name] = settings
		}
	}
	for name, tenant := range deployed.Tenants {
		policies[name] = registry.TenantSettings(tenant)
	}
	// A tenant that was forgotten or misspelled has no policy, and shows only in what it uses.
	for _, name := range tenantsInUse(deployed, found) {
		if _, isListed := policies[name]; !isListed && found.policies[name] == nil {
			policies[name] = policies[policy.Unlisted]
		}
	}
	delete(policies, policy.Unlisted) // unlisted tenants should have no values
	check := rulecheck.NewValueCheck(deployed.Bind)
	for _, name := range keys(policies) {
		specs := slices.Concat(files, found.specs[registry.All], found.specs[name])
		warnings = append(warnings, check.Warnings(name, policies[name], specs)...)
	}
	return warnings
}

// tenantsInUse returns the tenants of default_scope, of the tokens and of the stored Specs, with repeats.
func tenantsInUse(deployed config.Config, found stored) []string {
	names := slices.AppendSeq(slices.Clone(found.tokenTenants), maps.Keys(found.specs))
	if scope, err := messages.ParseScope(deployed.DefaultScope); err == nil {
		names = append(names, scope.Tenant)
	}
	if deployed.HTTP != nil && deployed.HTTP.Tokens != "" {
		names = append(names, access.NewTokens(deployed.HTTP.Tokens).Tenants()...)
	}
	return names
}

// storedBindWarnings lists the stored policies that have bindings of their own.
func storedBindWarnings(deployed config.Config, found stored) (warnings []string) {
	for _, name := range keys(found.policies) {
		_, isOverridden := deployed.Tenants[name]
		settings, err := registry.DecodeTenant(found.policies[name])
		if err == nil && len(settings.Bind) > 0 && !isOverridden {
			warnings = append(warnings, "the stored policy of "+name+" has its own bind, which is enforced but leaves the other tenants unbound; "+
				policy.DescribeReplacement(settings.Bind))
		}
	}
	return warnings
}
