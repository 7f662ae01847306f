package rulecheck

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/base/prefixset"
	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/narrow"
)

// topLevelField is the field of the configuration that holds the rules for all tenants.
const topLevelField = "rules"

// checkRules checks a list of rules. allRules holds every rule that applies together with them.
func (c *checker) checkRules(field string, rules, allRules []approval.Rule) {
	for _, rule := range rules {
		if c.steps < 0 {
			return
		}
		at := fmt.Sprintf("%s: the rule %s", field, rule.Name)
		matches := gate.Tool.MayBe
		if rule.Then == journal.VerdictAllow {
			matches = gate.Tool.Is
		}
		tools := map[tool]bool{}
		for _, pattern := range orAll(rule.Tools) {
			for _, tool := range c.covered(at, pattern, matches) {
				tools[tool] = true
			}
		}
		before := len(c.warnings)
		condition := c.conditionOf(at, rule)
		if condition != nil {
			c.checkLiterals(at, rule, condition)
			c.checkPaths(at, condition, tools)
		}
		why := c.whyPreempted(rule, allRules)
		if why == "" && len(tools) > 0 && len(c.warnings) == before {
			why = c.whyNoCall(rule, condition, slices.Collect(maps.Keys(tools)))
		}
		if gate.OnlyAllowsRepeats(rule) {
			why = "only a top-level rule can turn the built-in rule off"
		}
		replacesBuiltIn := field == topLevelField && rule.Name == gate.AfterUnknown
		if why != "" && !replacesBuiltIn {
			c.warn("%s has no effect, because %s", at, why)
		}
	}
}

// conditionOf returns nil if a rule has no condition, or a stored one that does not compile.
func (c *checker) conditionOf(at string, rule approval.Rule) gate.Condition {
	if rule.When == "" || gate.CompileCondition == nil {
		return nil
	}
	condition, err := gate.CompileCondition(rule.When)
	if err != nil {
		c.warn("%s fails closed, because %v", at, err)
		return nil
	}
	return condition
}

// checkLiterals warns about each string that a condition compares with a variable that never has that value.
func (c *checker) checkLiterals(at string, rule approval.Rule, condition gate.Condition) {
	for _, label := range condition.Compared("labels") {
		if _, defined := c.process.Labels[label]; !defined {
			c.warn("%s tests the label %.80q, which is not defined under labels, so no conversation gets it", at, label)
		}
	}
	for _, name := range condition.Compared("skills") {
		if c.tools.known && !c.tools.skills[name] {
			c.warn("%s tests the skill %.80q, which no Spec has, so no conversation loads it", at, name)
		}
	}
	c.checkSpecNames(at, condition.Compared("spec"))
	for _, name := range condition.Compared("unknown") {
		if legal := strings.TrimSuffix(narrow.Prefix(name), "__"); c.spend(len(c.tools.all)) && !c.tools.CanMatch(legal, gate.Tool.MayBe) {
			c.warn("%s looks in unknown for %.80q, which is no tool %s", at, name, c.whose)
		}
	}
	for _, class := range condition.Compared("tool.class") {
		if !slices.Contains(allClasses, narrow.Class(class)) {
			c.warn("%s compares tool.class with %.80q, but the classes are read-only, write and destructive", at, class)
		}
	}
	for _, kind := range condition.Compared("tool.kind") {
		if !toolkind.Known(narrow.Kind(kind)) {
			c.warn("%s compares tool.kind with %.80q, but the kinds are %s", at, kind, kindNames())
		}
	}
	for _, alias := range condition.Compared("tool.server") {
		if c.tools.known && c.spend(len(c.tools.all)) && !slices.ContainsFunc(c.tools.all, func(tool tool) bool { return tool.server == alias }) {
			c.warn("%s compares tool.server with %.80q, which is the server of no tool %s", at, alias, c.whose)
		}
	}
	for _, name := range append(condition.Compared("tool"), condition.Compared("tool.name")...) {
		c.checkToolName(at, rule, name)
	}
}

// checkSpecNames checks the names with which a condition compares spec. An unknown name may be that of a stored Spec, so it gets
// a warning only if it nearly names a known Spec that the condition does not mention.
func (c *checker) checkSpecNames(at string, names []string) {
	for _, name := range names {
		if !c.spend(len(c.tools.specs)) || slices.Contains(c.tools.specs, name) {
			continue
		}
		isMeant := func(known string) bool { return gate.IsMisspelling(name, known) && !slices.Contains(names, known) }
		if i := slices.IndexFunc(c.tools.specs, isMeant); i >= 0 {
			c.warn("%s compares spec with %.80q, which is none of the checked Specs; did you mean %s?", at, name, c.tools.specs[i])
		}
	}
}

// checkPaths warns about each path in a condition that is not normalized, if the rule covers a file tool. A name that
// was copied from a file manager may have a wide space or a decomposed accent, and then never matches.
func (c *checker) checkPaths(at string, condition gate.Condition, tools map[tool]bool) {
	isFileTool := func(tool tool) bool { return tool.kind == toolkind.File }
	if !slices.ContainsFunc(slices.Collect(maps.Keys(tools)), isFileTool) {
		return
	}
	for _, path := range condition.Compared("args.path") {
		if normal := filename.Normalize(path); normal != path {
			c.warn("%s compares args.path with %+.80q, but a rule sees a file's path with plain spaces and composed accents (NFC); write %.80q", at, path, normal)
		}
	}
}

func (c *checker) checkToolName(at string, rule approval.Rule, name string) {
	legal := strings.TrimSuffix(narrow.Prefix(name), "__")
	switch {
	case !c.spend(len(rule.Tools) + len(c.tools.all)):
	case strings.HasSuffix(name, "*"):
		c.warn("%s compares tool with %.80q, but only tools takes patterns; use that field or startsWith", at, name)
	case !lists(rule.Tools, name) && !lists(rule.Tools, legal):
		c.warn("%s compares tool with %.80q, which its tools does not list", at, name)
	case !c.tools.CanMatch(legal, gate.Tool.MayBe):
		c.warn("%s compares tool with %.80q, which is no tool %s", at, name, c.whose)
	}
}

func kindNames() string {
	var names []string
	for _, row := range toolkind.Table {
		names = append(names, string(row.Kind))
	}
	return strings.Join(names, ", ")
}

// lists reports whether a rule with the given tools covers every tool of a pattern.
func lists(tools []string, pattern string) bool {
	if gate.OnlyRulesApply(pattern) {
		return slices.Contains(tools, pattern)
	}
	return matchesAny(orAll(tools), pattern)
}

func matchesAny(patterns []string, name string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool { return narrow.Match(pattern, name) })
}

// whyPreempted returns why other checks decide all of a rule's calls first, or "".
func (c *checker) whyPreempted(rule approval.Rule, allRules []approval.Rule) string {
	if selectors := c.process.Selectors; rule.Then == journal.VerdictAllow && selectors != nil && len(selectors) == 0 {
		return "allow waives only the approval that approvals.selectors requires, and that list is empty"
	}
	var earlier []string
	for _, pattern := range orAll(rule.Tools) {
		check := c.earlierCheck(rule, pattern, allRules)
		if check == "" {
			return ""
		}
		if !slices.Contains(earlier, check) {
			earlier = append(earlier, check)
		}
	}
	return "its tools are decided first by " + strings.Join(earlier, " and ")
}

var strictness = map[journal.Verdict]int{journal.VerdictAllow: 0, journal.VerdictAsk: 1, journal.VerdictDeny: 2}

// earlierCheck names a check that decides a rule's calls of a pattern's tools before the rule does, or returns "".
func (c *checker) earlierCheck(rule approval.Rule, pattern string, allRules []approval.Rule) string {
	if !c.spend(len(allRules) + len(c.process.Never) + len(c.process.Always)) {
		return ""
	}
	for _, other := range allRules {
		isStricter := strictness[other.Then] > strictness[rule.Then]
		coversCondition := other.Total == nil && (other.When == "" || other.When == rule.When)
		if isStricter && coversCondition && c.spend(len(other.Tools)) && lists(other.Tools, pattern) {
			return "the rule " + other.Name
		}
	}
	covers := func(other string) bool { return narrow.Match(other, pattern) }
	never := prefixset.Specificity(c.process.Never, covers)
	always := prefixset.Specificity(c.process.Always, covers)
	switch {
	case rule.Then != journal.VerdictAllow, gate.OnlyRulesApply(pattern):
		return ""
	case never > always:
		return "approvals.never"
	case always > 0:
		return "approvals.always"
	default:
		return ""
	}
}

// whyNoCall returns why a rule decides no call of the tools that it covers, or "". condition may be nil.
func (c *checker) whyNoCall(rule approval.Rule, condition gate.Condition, tools []tool) string {
	var candidates, held []map[string]string
	seen := map[tool]bool{}
	for _, tool := range tools {
		if toolkind.Get(tool.kind).Remote {
			tool.name = "*" // conditions see the same variables for all tools of a server
		}
		if seen[tool] {
			continue
		}
		seen[tool] = true
		for _, class := range tool.classes() {
			known := tool.variables(class)
			if c.tenant != "" {
				known["scope.tenant"] = c.tenant
			}
			candidates = append(candidates, known)
			if selected, _ := (approval.Rules{Selectors: c.process.Selectors}).Hold("", class); selected && toolkind.Get(tool.kind).Gate == toolkind.Full {
				held = append(held, known)
			}
		}
	}
	switch {
	case condition != nil && !c.spend((len(candidates)+len(held))*condition.Complexity()):
		return ""
	case condition != nil && condition.Excludes(candidates):
		return "its condition is true for no call of its tools" + builtInHint(condition)
	case rule.Then != journal.VerdictAllow:
		return ""
	case len(held) == 0, condition != nil && condition.Excludes(held):
		return "allow waives only the approval that approvals.selectors requires, and its calls need none"
	default:
		return ""
	}
}

// builtInHint explains why a condition such as tool.kind == 'run_code' is not enough.
func builtInHint(condition gate.Condition) string {
	for _, kind := range condition.Compared("tool.kind") {
		if row := toolkind.Get(narrow.Kind(kind)); row.Gate == toolkind.ByName {
			return "; a built-in tool is checked only by a rule that lists its exact name, as in tools: [" + strings.Join(row.Patterns(), ", ") + "]"
		}
	}
	return ""
}
