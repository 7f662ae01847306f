package preflight

import (
	"fmt"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/config"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/narrow"
	"github.com/psych-systems/psych-go/spec"
)

// matcher is [gate.Tool.Is] for a pattern that permits calls, or [gate.Tool.MayBe] for one that restricts them.
type matcher func(gate.Tool, string) bool

// warnUnmatchedTools warns about the patterns that match no tool of the checked Specs, if there are any Specs.
func (c *checker) warnUnmatchedTools(field string, patterns []string, matches matcher) {
	if len(c.specs) == 0 {
		return
	}
	c.warnUnmatched(field, patterns, "tool of the checked Specs", func(pattern string) bool {
		return slices.ContainsFunc(c.specs, func(v spec.Version) bool { return canMatchTool(pattern, v.Spec(), matches) })
	})
}

// warnAboutGate warns about the labels and custom rules that cannot work as written.
func (c *checker) warnAboutGate(deployed config.Config) {
	for _, name := range keys(deployed.Labels) {
		c.warnUnmatchedTools("labels."+name, deployed.Labels[name], gate.Tool.MayBe)
	}
	c.warnAboutRuleList("rules", deployed.Rules, deployed)
	for _, name := range keys(deployed.Tenants) {
		c.warnAboutRuleList("tenants."+name+".rules", deployed.Tenants[name].Rules, deployed)
	}
}

func (c *checker) warnAboutRuleList(field string, rules []approval.Rule, deployed config.Config) {
	for _, rule := range rules {
		at := fmt.Sprintf("%s: the rule %s", field, rule.Name)
		for _, label := range labelsIn(rule) {
			if _, defined := deployed.Labels[label]; !defined {
				c.warn("%s tests the label %q, which is not defined under labels, so no conversation gets it", at, label)
			}
		}
		if rule.Then != journal.VerdictAllow {
			c.warnUnmatchedTools(at, rule.Tools, gate.Tool.MayBe)
			continue
		}
		c.warnUnmatchedTools(at, rule.Tools, gate.Tool.Is)
		if why := whyIneffective(rule, slices.Concat(deployed.Rules, rules), deployed.Approvals); why != "" {
			c.warn("%s has no effect, because %s", at, why)
		}
	}
}

// labelsIn returns the names of the labels that a valid rule's condition spells out.
func labelsIn(rule approval.Rule) []string {
	if rule.When == "" {
		return nil
	}
	condition, err := gate.CompileCondition(rule.When)
	if err != nil {
		return nil // loading the configuration has reported it
	}
	names, _ := condition.Labels()
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

// whyIneffective returns why an allow rule can never decide a call, or "". others holds the rules that apply with it.
func whyIneffective(rule approval.Rule, others []approval.Rule, approvals config.Approvals) string {
	if approvals.Selectors != nil && len(approvals.Selectors) == 0 {
		return "allow waives only the approval that approvals.selectors requires, and that list is empty"
	}
	var earlier []string
	for _, pattern := range toolsOf(rule) {
		check := earlierCheck(pattern, others, approvals)
		if check == "" {
			return ""
		}
		if !slices.Contains(earlier, check) {
			earlier = append(earlier, check)
		}
	}
	return "its tools are decided first by " + strings.Join(earlier, " and ")
}

// earlierCheck names a check that decides all calls of a pattern's tools before any allow rule, or returns "".
func earlierCheck(pattern string, rules []approval.Rule, approvals config.Approvals) string {
	covers := func(patterns []string) bool { return narrow.Of(patterns...).Permits(pattern) }
	for _, rule := range rules {
		if rule.Then != journal.VerdictAllow && rule.When == "" && covers(toolsOf(rule)) {
			return "the rule " + rule.Name
		}
	}
	switch {
	case covers(approvals.Never):
		return "approvals.never"
	case covers(approvals.Always):
		return "approvals.always"
	default:
		return ""
	}
}

func toolsOf(rule approval.Rule) []string {
	if rule.Tools == nil {
		return []string{"*"}
	}
	return rule.Tools
}
