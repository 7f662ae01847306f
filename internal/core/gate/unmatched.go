package gate

import (
	"fmt"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/narrow"
)

// maxUnmatched is the largest number of warnings that [Rules.Unmatched] returns.
const maxUnmatched = 10

// Unmatched returns warnings about tool patterns that are probably typos, such as ops__read_textfile for the tool
// ops__read_text_file. It checks the patterns of deny rules, ask rules, labels and approvals.always, where a typo
// silently restricts nothing. A pattern gets a warning if it starts with the alias of a reachable server but matches no
// tool. The function list returns all known tools of the servers, and is called at most once.
func (r Rules) Unmatched(servers []journal.OfferedServer, list func() []Tool) (warnings []string) {
	var tools []Tool
	listed := false
	check := func(what string, patterns []string) {
		for _, pattern := range patterns {
			i := slices.IndexFunc(servers, func(server journal.OfferedServer) bool {
				rest, ofServer := strings.CutPrefix(pattern, narrow.Prefix(server.Name))
				return ofServer && rest != "*" && server.Reachable && server.ToolCount > 0
			})
			if i < 0 || len(warnings) == maxUnmatched {
				continue
			}
			if !listed {
				tools = list()
				listed = true
			}
			if !slices.ContainsFunc(tools, func(tool Tool) bool { return tool.MayBe(pattern) }) {
				warnings = append(warnings, fmt.Sprintf("%s: %q matches no tool of the server %s, so it restricts nothing; check its spelling",
					what, pattern, servers[i].Name))
			}
		}
	}
	for _, list := range [...]*List{r.Process.custom, r.Tenant} {
		if list != nil {
			for _, one := range slices.Concat(list.byVerdict[journal.VerdictDeny], list.byVerdict[journal.VerdictAsk], list.totals) {
				check("the rule "+one.Name, one.Tools)
			}
		}
	}
	for _, name := range r.Process.labels {
		check("labels."+name, r.Process.settings.Labels[name])
	}
	check("approvals.always", r.Process.settings.Always)
	return warnings
}
