package gate

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/narrow"
)

// maxUnmatched is the largest number of warnings that [Rules.Unmatched] returns.
const maxUnmatched = 10

// Unmatched returns warnings about tool patterns that are probably mistakes. A pattern that matches no tool may be meant
// for another Spec, so only these cases get a warning:
//
//   - The pattern nearly names a tool, whose calls are therefore held; see [Rules.holdIfMisspelled].
//   - The pattern starts with the alias of one of servers, as ops__read_textfile does for the tool ops__read_text_file.
//     This is checked where a typo silently restricts nothing, so not in allow rules.
//   - The pattern is a tool's name without its prefix, such as refund for shop__refund, and is not the name of a built-in
//     tool or a registered host tool.
func (r Rules) Unmatched(known KnownTools) []string {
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
	}
	return c.warnings
}

// patternCheck collects the warnings of [Rules.Unmatched].
type patternCheck struct {
	known    KnownTools
	warnings []string
}

// checkRestriction checks the patterns of a setting that restricts calls.
func (c *patternCheck) checkRestriction(setting restriction) {
	for _, pattern := range setting.patterns {
		if !c.known.lacks(pattern) {
			continue
		}
		tools := c.known.List()
		if i := slices.IndexFunc(tools, func(tool Tool) bool { return setting.misspells(pattern, tool) }); i >= 0 {
			c.warn("%s: %q matches no tool, but nearly names %s, whose calls therefore need approval; correct it", setting, pattern, tools[i].Full)
			continue
		}
		i := slices.IndexFunc(c.known.Servers, func(server journal.OfferedServer) bool {
			return strings.HasPrefix(pattern, narrow.Prefix(server.Name))
		})
		if i >= 0 && !c.known.IsPartial {
			c.warn("%s: %q matches no tool of the server %s, so it restricts nothing; check its spelling", setting, pattern, c.known.Servers[i].Name)
		}
	}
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
			c.warn("%s: %q matches no tool, so it has no effect; write %q", what, pattern, c.known.List()[i].Full)
		}
	}
}

func (c *patternCheck) warn(format string, values ...any) {
	if len(c.warnings) < maxUnmatched {
		c.warnings = append(c.warnings, fmt.Sprintf(format, values...))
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
