package policy

import (
	"slices"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/journal"
)

// MissedBy returns the sorted tenants that escape new settings for [Unlisted], because entries are not merged. If the settings
// forbid something that Unlisted permits now, those include each tenant whose own entry permits more than the settings.
// They always include the ones that lack a rule of the settings which denies or asks.
func (p *Policy) MissedBy(settings Tenant) []string {
	next, err := compile(settings)
	if err != nil {
		return nil // such settings cannot be stored
	}
	restricting := slices.DeleteFunc(slices.Clone(next.custom), func(rule approval.Rule) bool { return rule.Then == journal.VerdictAllow })
	narrows := narrowsAccess(p.rulesOf(Unlisted), next)
	return slices.DeleteFunc(p.Names(), func(tenant string) bool {
		own := p.rulesOf(tenant)
		lacks := func(rule approval.Rule) bool { return !hasRule(own.custom, rule) }
		isMissed := (narrows && narrowsAccess(own, next)) || slices.ContainsFunc(restricting, lacks)
		return tenant == Unlisted || !isMissed
	})
}

// narrowsAccess reports whether now forbids a Spec, a model, a launcher, a tool or a host that old permits.
func narrowsAccess(old, now *rules) bool {
	var undone changes // what a change back to old would permit
	undone.names("specs", now.specs, old.specs)
	undone.names("models", now.models, old.models)
	undone.names("launchers", now.launchers, old.launchers)
	undone.removed("egress.deny_hosts", now.denyHosts, old.denyHosts)
	undone.servers(now, old)
	return len(undone) > 0
}
