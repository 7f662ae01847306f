package rulecheck

import (
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/spec"
)

// bindField returns the name of a tenant's setting bind, given that of its rules, or a description of its whole policy.
func bindField(rulesField string) string {
	if path, isPath := strings.CutSuffix(rulesField, "rules"); isPath {
		return path + "bind"
	}
	return rulesField + ", bind"
}

// checkBindings warns about each pattern that binds nothing, as after a typo in a server's alias.
func (c *checker) checkBindings(field string, bindings []approval.Binding) {
	for _, binding := range bindings {
		c.checkPatterns(field, binding.Tools, gate.Tool.MayBe)
	}
}

// checkBoundAliases warns about each server that Runs could not use, because its alias would escape a binding.
func (c *checker) checkBoundAliases(bindings []approval.Binding, specs []spec.Version) {
	list, problems := gate.CompileBindings("$", bindings)
	if list == nil || len(problems) > 0 {
		return
	}
	named := make([][]policy.NamedServer, len(specs))
	for i, version := range specs {
		named[i] = policy.NamedServers(version)
	}
	known := slices.Concat(named...)
	for i, version := range specs {
		for _, server := range named[i] {
			if err := policy.CheckBoundAlias(gate.Bindings{Process: list}, server, known); err != nil {
				c.warn("bind: in the Spec %s, %v", version.Name(), err)
			}
		}
	}
}
