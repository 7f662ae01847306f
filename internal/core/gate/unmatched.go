package gate

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/narrow"
)

// maxUnmatched is the largest number of warnings that [Rules.Unmatched] returns.
const maxUnmatched = 10

// Unmatched returns warnings about tool patterns that are probably mistakes. A pattern that matches no tool may be meant
// for another Spec, so only two cases get a warning:
//
//   - The pattern starts with the alias of one of servers, as ops__read_textfile does for the tool ops__read_text_file.
//     This is checked where a typo silently restricts nothing, so not in allow rules.
//   - The pattern is a tool's name without its prefix, such as refund for shop__refund, and is not the name of a built-in
//     tool or a registered host tool.
//
// The function list returns all known tools of the Spec, and is called at most once.
func (r Rules) Unmatched(servers []journal.OfferedServer, isHostTool func(name string) bool, list func() []Tool) []string {
	c := patternCheck{servers: servers, isHostTool: isHostTool, tools: sync.OnceValue(list)}
	for _, list := range [...]*List{r.Process.custom, r.Tenant} {
		if list == nil {
			continue
		}
		for _, rule := range slices.Concat(list.byVerdict[journal.VerdictDeny], list.byVerdict[journal.VerdictAsk], list.totals) {
			c.checkRestriction("the rule "+rule.Name, rule.Tools)
		}
		for _, rule := range list.byVerdict[journal.VerdictAllow] {
			c.checkPrefixes("the rule "+rule.Name, rule.Tools)
		}
	}
	for _, name := range r.Process.labels {
		c.checkRestriction("labels."+name, r.Process.settings.Labels[name])
	}
	c.checkRestriction("approvals.always", r.Process.settings.Always)
	return c.warnings
}

// patternCheck collects the warnings of [Rules.Unmatched].
type patternCheck struct {
	servers    []journal.OfferedServer
	isHostTool func(name string) bool
	tools      func() []Tool
	warnings   []string
}

// checkRestriction checks the patterns of a setting that restricts calls. what names that setting.
func (c *patternCheck) checkRestriction(what string, patterns []string) {
	for _, pattern := range patterns {
		i := slices.IndexFunc(c.servers, func(server journal.OfferedServer) bool {
			rest, ofServer := strings.CutPrefix(pattern, narrow.Prefix(server.Name))
			return ofServer && rest != "*" && server.Reachable && server.ToolCount > 0
		})
		if i >= 0 && !c.matchesAny(pattern) {
			c.warn("%s: %q matches no tool of the server %s, so it restricts nothing; check its spelling", what, pattern, c.servers[i].Name)
		}
	}
	c.checkPrefixes(what, patterns)
}

// checkPrefixes warns about each pattern that lacks the prefix of the tool that it names. A setting that also lists the
// tool with its prefix does cover it, and gets no warning.
func (c *patternCheck) checkPrefixes(what string, patterns []string) {
	for _, pattern := range patterns {
		_, builtIn := toolkind.BuiltIn(pattern)
		if strings.HasSuffix(pattern, "*") || builtIn != nil || c.isHostTool(pattern) || c.matchesAny(pattern) {
			continue
		}
		i := slices.IndexFunc(c.tools(), func(tool Tool) bool {
			return tool.isNamedWithoutPrefix(pattern) && !slices.ContainsFunc(patterns, tool.MayBe)
		})
		if i >= 0 {
			c.warn("%s: %q matches no tool, so it has no effect; write %q", what, pattern, c.tools()[i].Full)
		}
	}
}

func (c *patternCheck) matchesAny(pattern string) bool {
	return slices.ContainsFunc(c.tools(), func(tool Tool) bool { return tool.MayBe(pattern) })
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
