package policy

import (
	"regexp"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/base/prefixset"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/narrow"
)

// Exemptions holds the patterns of the tools that an operator lets run without approval because of their names. A
// tenant's admin must not choose such a name: under never: ["client__*"], a server named client would write unapproved.
type Exemptions struct {
	// grant and patterns hold the same patterns.
	grant    narrow.Grant
	patterns prefixset.Set
	// reserved holds the tenant's reserved aliases.
	reserved map[string]string
}

// Exemptions returns the exemptions that apply to a tenant, given the process's rules.
func (p *Policy) Exemptions(process approval.Rules, tenant string) Exemptions {
	return p.rulesOf(tenant).exemptions(process)
}

// cachedExemptions holds the exemptions of one tenant's rules under one state of the process's rules.
type cachedExemptions struct {
	process *gate.Settings
	value   Exemptions
}

// Exemptions returns the exemptions that currently apply to a tenant. Every use of a server needs them, so they are cached.
func (p *Planes) Exemptions(tenant string) Exemptions {
	current := p.current.Load()
	if p.Approvals == nil {
		return current.Exemptions(approval.Rules{}, tenant)
	}
	process := p.Approvals()
	r := current.rulesOf(tenant)
	entry, _ := current.exemptions.Load(r)
	if cached, ok := entry.(cachedExemptions); ok && cached.process == process {
		return cached.value
	}
	value := r.exemptions(process.Source())
	current.exemptions.Store(r, cachedExemptions{process, value})
	return value
}

func (r *rules) exemptions(process approval.Rules) Exemptions {
	patterns := slices.Clone(process.Never)
	for _, rule := range slices.Concat(process.Custom, r.custom) {
		if rule.Then == journal.VerdictAllow {
			patterns = append(patterns, rule.Tools...)
		}
		// A negation exempts from a restriction, as in "ask when tool.server != 'docs'".
		if rule.Then == journal.VerdictAllow || negation.MatchString(rule.When) {
			patterns = append(patterns, patternsIn(rule.When)...)
		}
	}
	// "*" covers a tool whatever its name is.
	patterns = slices.DeleteFunc(patterns, func(pattern string) bool { return pattern == "*" })
	return Exemptions{narrow.Of(patterns...), prefixset.Of(patterns), r.servers}
}

var (
	negation = regexp.MustCompile(`!|\bfalse\b`)
	// toolName matches a condition's use of tool, tool.name or tool.server, but not of tool.class or tool.kind.
	toolName = regexp.MustCompile(`\btool(\.name\b|\.server\b|\.\w+\(|[^.\w]|$)`)
	// nameLiteral matches a string that could be a name or an alias, and a call of startsWith before it.
	nameLiteral = regexp.MustCompile(`(startsWith\(\s*)?['"]([\w.-]+)['"]`)
)

// patternsIn returns patterns for the names that a condition spells out, if it reads the tool's name or alias. For
// example, "tool.server in ['docs']" gives docs and docs__*. It reads the text, so that it needs no CEL.
func patternsIn(condition string) (patterns []string) {
	if !toolName.MatchString(condition) {
		return nil
	}
	for _, match := range nameLiteral.FindAllStringSubmatch(condition, -1) {
		if name := match[2]; match[1] != "" {
			patterns = append(patterns, name+"*")
		} else {
			patterns = append(patterns, name, name+"__*")
		}
	}
	return patterns
}

// CheckAlias fails if a tool of a server or peer could be exempt under an alias that is not reserved.
func (e Exemptions) CheckAlias(alias string) error {
	if _, reserved := e.reserved[alias]; !reserved && e.coversAlias(alias) {
		return denied(nil, "the approval rules exempt tools with the alias %q; choose another alias, "+
			"or have an operator reserve this one in the tenant's servers setting", alias)
	}
	return nil
}

// CheckAgent fails if a sub-agent with the given name would be exempt.
func (e Exemptions) CheckAgent(name string) error {
	if e.grant.Permits(name) {
		return denied(nil, "the approval rules exempt a tool named %q; choose another name, or have an operator publish the Spec", name)
	}
	return nil
}

// coversAlias reports whether a pattern matches any name that a server could give a tool. Public names replace
// characters and truncate long aliases, so "docs__*" also covers the alias "docs.".
func (e Exemptions) coversAlias(alias string) bool {
	return slices.ContainsFunc(prefixesOf(alias), func(prefix string) bool {
		return len(e.patterns.WithPrefix(prefix)) > 0 || e.grant.Permits(prefix)
	})
}

// prefixesOf returns what the full, public and truncated names of a server's tools start with.
func prefixesOf(alias string) []string {
	// A tool with a name of the maximum length always has a truncated public name.
	truncated := narrow.PublicName(alias, strings.Repeat("T", narrow.MaxName))
	return []string{alias + "__", narrow.Prefix(alias), truncated[:strings.LastIndex(truncated, "__T")+len("__")]}
}
