package gate

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/psych-systems/psych-go/internal/base/schemacheck"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/narrow"
)

// maxUnmatched is the largest number of warnings that [Rules.Unmatched] returns.
const maxUnmatched = 10

// clientPrefix precedes a tool's public name in some MCP clients, from whose settings a pattern may have been copied.
const clientPrefix = "mcp__"

// Mismatch describes a setting that does not fit the tools.
type Mismatch struct {
	// Server is the alias of the server that the setting was probably meant for, or "" for a tool without a server.
	Server string
	Text   string
}

// Unmatched describes the tool patterns and conditions that are probably mistakes. A pattern that matches no tool may be
// meant for another Spec, so only these cases get a warning:
//
//   - The pattern nearly names a tool, whose calls are therefore held; see [Rules.holdIfMisspelled].
//   - The pattern starts with the alias of one of servers, as ops__read_textfile does for the tool ops__read_text_file.
//     This is checked where a typo silently restricts nothing, so not in allow rules.
//   - The pattern is a tool's name without its prefix, such as refund for shop__refund, and is not the name of a built-in
//     tool or a registered host tool.
//   - The pattern is a tool's name after [clientPrefix].
//   - A rule that restricts calls reads only arguments that its tools lack; see [patternCheck.checkArguments].
func (r Rules) Unmatched(known KnownTools) []Mismatch {
	known.List = sync.OnceValue(known.List)
	c := patternCheck{known: known}
	for setting := range r.restrictions {
		c.checkRestriction(setting)
	}
	for _, list := range [...]*List{r.Process.custom, r.Tenant} {
		if list == nil {
			continue
		}
		for _, rule := range list.byVerdict[journal.VerdictAllow] {
			c.checkPrefixes("the rule "+rule.Name, rule.Tools)
		}
		for _, rules := range list.restricting() {
			for i := range rules {
				c.checkArguments(&rules[i])
			}
		}
	}
	return c.warnings
}

// patternCheck collects the warnings of [Rules.Unmatched].
type patternCheck struct {
	known    KnownTools
	warnings []Mismatch
}

// checkRestriction checks the patterns of a setting that restricts calls.
func (c *patternCheck) checkRestriction(setting restriction) {
	for _, pattern := range setting.patterns {
		if !c.known.lacks(pattern) {
			continue
		}
		tools := c.known.List()
		if i := slices.IndexFunc(tools, func(tool Tool) bool { return setting.misspells(pattern, tool) }); i >= 0 {
			c.warn(tools[i].Server, "%s: %q matches no tool, but nearly names %s, whose calls therefore need approval; correct it",
				setting, pattern, tools[i].Full)
			continue
		}
		if meant, hasPrefix := strings.CutPrefix(pattern, clientPrefix); hasPrefix && c.checkClientPrefix(setting, meant) {
			continue
		}
		i := slices.IndexFunc(c.known.Servers, func(server journal.OfferedServer) bool {
			return strings.HasPrefix(pattern, narrow.Prefix(server.Name))
		})
		if i >= 0 && !c.known.IsPartial {
			server := c.known.Servers[i].Name
			c.warn(server, "%s: %q matches no tool of the server %s, so it restricts nothing; check its spelling", setting, pattern, server)
		}
	}
}

// checkClientPrefix handles a pattern that consists of [clientPrefix] and meant. It warns and returns true if meant matches
// a server's tool that the setting does not cover.
func (c *patternCheck) checkClientPrefix(setting restriction, meant string) bool {
	if !strings.Contains(meant, "__") { // mcp__search is the tool search of a server named mcp, which another Spec may have
		return false
	}
	for _, tool := range c.known.List() {
		if tool.Server != "" && tool.MayBe(meant) && !slices.ContainsFunc(setting.patterns, tool.MayBe) {
			c.warn(tool.Server, "%s: %q matches no tool, so it restricts nothing; write %q", setting, clientPrefix+meant, meant)
			return true
		}
	}
	return false
}

// checkArguments warns about a rule that reads arguments, none of which its tools declare. That happens when a vendor renames
// an argument, and a condition that starts with has(args.stage) is then silently false for every call.
//
// A rule may read an optional argument that only some tools have, or that a tool of another Spec has. So the rule is checked
// only if it lists exact names, and all of those tools are known.
func (c *patternCheck) checkArguments(rule *rule) {
	var read []string
	for _, compiled := range [...]Condition{rule.condition, rule.amount} {
		if compiled != nil {
			read = append(read, compiled.Arguments()...)
		}
	}
	if len(read) == 0 || len(rule.Tools) == 0 || c.known.Find == nil || c.known.IsPartial {
		return
	}
	var server string
	for _, name := range rule.Tools {
		alias, schema := c.known.Find(name)
		declared := schemacheck.DeclaredNames(schema)
		if declared == nil || slices.ContainsFunc(read, func(argument string) bool { return declared[argument] }) {
			return
		}
		server = alias
	}
	slices.Sort(read)
	c.warn(server, "the rule %s reads args.%s, which is no argument of %s; use the name in the tool's input schema",
		rule.Name, strings.Join(slices.Compact(read), " and args."), strings.Join(rule.Tools, " or "))
}

// checkPrefixes warns about each pattern that lacks the prefix of the tool that it names. A setting that also lists the
// tool with its prefix does cover it, and gets no warning.
func (c *patternCheck) checkPrefixes(what string, patterns []string) {
	for _, pattern := range patterns {
		if strings.HasSuffix(pattern, "*") || !c.known.lacks(pattern) {
			continue
		}
		i := slices.IndexFunc(c.known.List(), func(tool Tool) bool {
			return tool.isNamedWithoutPrefix(pattern) && !slices.ContainsFunc(patterns, tool.MayBe)
		})
		if i >= 0 {
			tool := c.known.List()[i]
			c.warn(tool.Server, "%s: %q matches no tool, so it has no effect; write %q", what, pattern, tool.Full)
		}
	}
}

func (c *patternCheck) warn(server, format string, values ...any) {
	if len(c.warnings) < maxUnmatched {
		c.warnings = append(c.warnings, Mismatch{Server: server, Text: fmt.Sprintf(format, values...)})
	}
}

// isNamedWithoutPrefix reports whether name is the tool's own name, such as refund for shop__refund or pick for
// client__pick.
func (t Tool) isNamedWithoutPrefix(name string) bool {
	if t.Server != "" {
		return t.Full == t.Server+"__"+name
	}
	_, own, hasPrefix := strings.Cut(t.Public, "__")
	return hasPrefix && own == name
}
