package toolcall

import (
	"strings"

	"github.com/psych-systems/psych-go/narrow"
)

// MatchOverride reports whether the key of an override matches a tool, given by its server's own name for it. It is like
// [narrow.Match], but also accepts a pattern that starts with the server's [narrow.Prefix]. If the own name has a prefix
// too, as behind a gateway, the pattern is taken literally. Otherwise crm__* would match all tools of a gateway whose
// alias is crm.
func MatchOverride(pattern, server, tool string) bool {
	if narrow.Match(pattern, tool) {
		return true
	}
	own, isPrefixed := strings.CutPrefix(pattern, narrow.Prefix(server))
	separator := narrow.Prefix("")
	return isPrefixed && !strings.Contains(tool, separator) && narrow.Match(own, tool)
}
