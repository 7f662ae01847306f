package preflight

import (
	"fmt"
	"maps"
	"slices"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/base/userid"
	"github.com/psych-systems/psych-go/internal/tenant/config"
	"github.com/psych-systems/psych-go/internal/tenant/registry"
)

// GroupWarnings describes each approver group that a rule names, but that no token and no claim has. If that is the rule's only
// group, its calls wait until they expire.
func GroupWarnings(deployed config.Config, replica *registry.Registry) []string {
	found := stored{policies: map[string][]byte{}}
	found.addTenants(replica)
	return groupWarnings(deployed, found)
}

func groupWarnings(deployed config.Config, found stored) []string {
	if deployed.HTTP == nil { // only the command line or a Go program can approve, and those need no role
		return nil
	}
	groups := membership{http: deployed.HTTP, stored: found, homes: map[string]map[string]bool{}}
	if deployed.HTTP.Tokens != "" {
		groups.file = access.NewTokens(deployed.HTTP.Tokens)
	}
	rulesByTenant := map[string][]approval.Rule{}
	for name, data := range found.policies {
		if settings, err := registry.DecodeTenant(data); err == nil { // otherwise the tenant is denied, and makes no calls
			rulesByTenant[name] = settings.Rules
		}
	}
	for name, tenant := range deployed.Tenants {
		rulesByTenant[name] = tenant.Rules
	}
	warnings := groups.check(deployed.Rules, registry.All, "")
	for _, name := range slices.Sorted(maps.Keys(rulesByTenant)) {
		warnings = append(warnings, groups.check(rulesByTenant[name], name, " of the tenant "+name)...)
	}
	return warnings
}

// membership holds everything that can give a caller the role of a group.
type membership struct {
	http *config.HTTP
	// file is nil if there is no tokens file.
	file   *access.Tokens
	stored stored
	// homes caches the results of [membership.homesOf] by group, because every tenant may name the same group.
	homes map[string]map[string]bool
}

// check returns a warning for each group of the rules that has no member in a tenant. owner follows a rule's name in the warning.
func (m membership) check(rules []approval.Rule, tenant, owner string) (warnings []string) {
	for _, rule := range rules {
		for _, group := range rule.Approvers {
			if m.hasMember(group, tenant) {
				continue
			}
			warning := fmt.Sprintf("the rule %s%s waits for the group %s, but no token has the role %s, and http.oidc.approver_groups "+
				"does not name it; check its spelling, or grant that role", rule.Name, owner, group, userid.RoleOfGroup(group))
			if m.stored.isUnread {
				warning += " (add --stored to check the tokens in PostgreSQL too)"
			}
			warnings = append(warnings, warning)
		}
	}
	return warnings
}

// hasMember reports whether a caller may have a group's role in a tenant, or in any tenant if that is "*".
func (m membership) hasMember(group, tenant string) bool {
	if m.http.OIDC != nil && m.http.OIDC.ApproverGroups[group] != "" {
		return true
	}
	if m.homes[group] == nil {
		m.homes[group] = m.homesOf(access.Role(userid.RoleOfGroup(group)))
	}
	homes := m.homes[group]
	return homes[tenant] || homes[registry.All] || (tenant == registry.All && len(homes) > 0)
}

// homesOf returns the set of tenants in which a token has a role. An operator's role applies in "*".
func (m membership) homesOf(role access.Role) map[string]bool {
	homes := map[string]bool{}
	add := func(home string, isOperator bool) {
		if isOperator {
			home = registry.All
		}
		homes[home] = true
	}
	for _, holder := range m.stored.members {
		if holder.Is(role) {
			add(holder.Scope.Tenant, holder.Is(access.Operator))
		}
	}
	if m.file == nil {
		return homes
	}
	operators := m.file.WithRole(access.Operator)
	for _, holder := range m.file.WithRole(role) {
		add(holder.Tenant, slices.Contains(operators, holder))
	}
	return homes
}
