package rulecheck

import (
	"fmt"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/narrow"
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

// ValueCheck finds the values that the bindings of a process read, and that a tenant lacks.
type ValueCheck struct{ list *gate.BindList }

// NewValueCheck returns the check for valid bindings.
func NewValueCheck(bindings []approval.Binding) ValueCheck {
	list, _ := gate.CompileBindings("$", bindings)
	return ValueCheck{list}
}

// Warnings describes the values that a tenant lacks. It omits those for tools that the tenant could not use anyway, because
// of its policy or because none of specs has them. Without Specs, any tool may exist.
func (c ValueCheck) Warnings(name string, settings policy.Tenant, specs []spec.Version) (warnings []string) {
	update := new(policy.Policy).Update(true)
	if name == policy.Unlisted || update.Set(name, settings, func(string, error) {}) != nil { // Tenant reports that error
		return nil
	}
	compiled := update.Policy()
	bindings := compiled.Gate(&gate.Settings{}, name).Bindings()
	bindings.Process = c.list
	missing := bindings.MissingValues()
	if len(missing) == 0 {
		return nil
	}
	usable := slices.DeleteFunc(slices.Clone(specs), func(v spec.Version) bool { return compiled.CheckSpec(name, v.Name()) != nil })
	mayUseNoSpec := (len(specs) > 0 && len(usable) == 0) || (settings.Specs != nil && len(settings.Specs) == 0)
	if mayUseNoSpec {
		return nil
	}
	tools := ToolsOf(withSubAgents(usable), func(alias string) narrow.Grant { return compiled.Tools(name, alias) })
	isUnusable := func(pattern string) bool {
		alias, _, hasAlias := strings.Cut(pattern, "__")
		isClosed := !tools.known && hasAlias && compiled.Tools(name, alias).Equal(narrow.None())
		return isClosed || !tools.CanMatch(pattern, gate.Tool.MayBe)
	}
	for _, value := range missing {
		if patterns := slices.DeleteFunc(value.Tools, isUnusable); len(patterns) > 0 {
			warnings = append(warnings, fmt.Sprintf("bind: the tenant %s lacks values.%s, so it is not offered %s; set the value, or close those tools with allow",
				name, value.Name, strings.Join(patterns, ", ")))
		}
	}
	return slices.Compact(warnings)
}
