package config

import (
	"strings"
	"time"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/base/lazyregexp"
	"github.com/psych-systems/psych-go/internal/base/strictyaml"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/narrow"
)

// maxSuspension is the upper limit of approvals.expire_after.
const maxSuspension = 365 * 24 * time.Hour

func (a Approvals) validate(found *strictyaml.Problems) {
	for i, selector := range a.Selectors {
		switch selector {
		case "@read-only", "@write", "@destructive":
		default:
			found.Add(strictyaml.Index("$.approvals.selectors", i), "the approval selector %.80q must be @read-only, @write or @destructive", selector)
		}
	}
	if a.ExpireAfter < time.Second || a.ExpireAfter > maxSuspension {
		found.Add("$.approvals.expire_after", "approvals.expire_after must be from 1s to 8760h")
	}
	validatePublicPatterns("$.approvals.always", a.Always, found)
	for i, name := range a.Always {
		if gate.OnlyRulesApply(name) {
			found.Add(strictyaml.Index("$.approvals.always", i), "%s is built in, so approvals does not apply to it; list it in a rule with then: ask", name)
		}
	}
	validatePublicPatterns("$.approvals.never", a.Never, found)
	validatePublicPatterns("$.approvals.series.tools", a.Series.Tools, found)
	limits := approval.Series{MaxCalls: a.Series.MaxCalls, MaxDuration: a.Series.MaxDuration}
	if err := (approval.Rules{Series: limits}).Check(); err != nil {
		found.Add("$.approvals.series", "%v", err)
	}
}

// WhyNot implements strictyaml.Explainer.
func (Approvals) WhyNot(field string) string {
	if field == "rules" || field == "bind" || field == "labels" || field == "trusted_tools" {
		return "set it at the top level"
	}
	return ""
}

// validateRules validates the field "rules" of the object at path.
func validateRules(path string, rules []approval.Rule, found *strictyaml.Problems) {
	validateRulesWith(gate.CompileList, path, rules, found)
}

func validateRulesWith(compile func(string, []approval.Rule) (*gate.List, strictyaml.Problems), path string, rules []approval.Rule, found *strictyaml.Problems) {
	_, problems := compile(path, rules)
	*found = append(*found, problems...)
	for i := 0; i < len(rules) && len(problems) == 0; i++ {
		validatePublicPatterns(strictyaml.Index(path+".rules", i)+".tools", rules[i].Tools, found)
	}
}

// validateBindings validates the field "bind" of the object at path.
func validateBindings(path string, bindings []approval.Binding, found *strictyaml.Problems) {
	_, problems := gate.CompileBindings(path, bindings)
	*found = append(*found, problems...)
	for i := 0; i < len(bindings) && len(problems) == 0; i++ {
		at := strictyaml.Index(path+".bind", i)
		validatePublicPatterns(at+".tools", bindings[i].Tools, found)
		validatePublicPatterns(at+".except", bindings[i].Except, found)
	}
}

func validateLabels(labels map[string][]string, found *strictyaml.Problems) {
	problems := gate.LabelProblems(labels)
	*found = append(*found, problems...)
	if len(problems) > 0 {
		return
	}
	for name, patterns := range labels {
		validatePublicPatterns(strictyaml.Join("$.labels", name), gate.LabelledTools(patterns), found)
	}
}

func validateTrustedTools(patterns []string, found *strictyaml.Problems) {
	problems := gate.TrustedToolProblems(patterns)
	*found = append(*found, problems...)
	if len(problems) == 0 {
		validatePublicPatterns("$.trusted_tools", patterns, found)
	}
}

// maxPattern is the length of the longest alias, "__" and the longest tool name that MCP recommends.
const maxPattern = 64 + 2 + 128

var publicStem = lazyregexp.New(`^[A-Za-z0-9_-]*$`)

// validatePublicPatterns rejects patterns that cannot match any public tool name, because the operator would
// rely on a rule that has no effect. A name without a server's prefix, such as researcher, may be that of a sub-agent
// or a host tool in a Spec that is published later, so only "runtime check" can report it.
func validatePublicPatterns(path string, patterns []string, found *strictyaml.Problems) {
	for i, pattern := range patterns {
		stem, open := strings.CutSuffix(pattern, "*")
		invalidBareName := !open && !strings.Contains(pattern, "__") && !narrow.Legal(pattern)
		if !publicStem.MatchString(stem) || len(stem) > maxPattern || invalidBareName {
			found.Add(strictyaml.Index(path, i), "the approval pattern %.80q must be a public name such as github__search, of at most %d letters, digits, \"_\" and \"-\", or a prefix followed by \"*\"", pattern, maxPattern)
		}
	}
}
