package policy

import (
	"maps"
	"slices"

	"github.com/psych-systems/psych-go/narrow"
)

// Processes that share a store may have different configuration files, as during a rolling deployment. If a file's specs lacks
// a name, the operator may have removed it, or may be adding it with a newer file. Only a process that has listed the name
// earlier knows that it was removed.

// maxFormerSpecs limits the earlier values of specs that are remembered for one tenant. The Runs of a forgotten name wait until
// their deadline instead of failing immediately.
const maxFormerSpecs = 16

// Replacing returns p's configured tenants as the successor of a process's current policy. The result has the stored tenants
// of that policy, and remembers which Specs it has permitted.
func (p *Policy) Replacing(current *Policy) *Policy {
	next := p.WithStored(current)
	next.formerSpecs = map[string][]narrow.Grant{}
	maps.Copy(next.formerSpecs, current.formerSpecs)
	for _, tenant := range keysOf(current.tenants, next.tenants) {
		before := current.rulesOf(tenant).specs
		if before.Equal(next.rulesOf(tenant).specs) {
			continue
		}
		former := slices.DeleteFunc(slices.Clone(next.formerSpecs[tenant]), before.Equal)
		next.formerSpecs[tenant] = append(former[max(len(former)+1-maxFormerSpecs, 0):], before)
	}
	return next
}

// ChangesSpecsOf reports whether a configured tenant has other specs than in an earlier policy.
func (p *Policy) ChangesSpecsOf(earlier *Policy) bool {
	return slices.ContainsFunc(keysOf(earlier.tenants, p.tenants), func(tenant string) bool {
		return !earlier.rulesOf(tenant).specs.Equal(p.rulesOf(tenant).specs)
	})
}

// hasNeverListed reports whether the configuration file decides a tenant's specs, and no earlier one of this process has
// permitted a name. A stored policy is the same for all processes, so its omission is always a removal.
func (p *Policy) hasNeverListed(tenant, name string) bool {
	current := p.rulesOf(tenant)
	if current != p.tenants[tenant] && current != p.tenants[Unlisted] {
		return false
	}
	permits := func(grant narrow.Grant) bool { return grant.Permits(name) }
	usesUnlisted := p.tenants[tenant] == nil
	wasListed := slices.ContainsFunc(p.formerSpecs[tenant], permits) || (usesUnlisted && slices.ContainsFunc(p.formerSpecs[Unlisted], permits))
	return !wasListed
}
