package gate

import (
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/psych-systems/psych-go/internal/base/spelling"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/narrow"
)

// KnownTools describes the tools that a pattern may name in one Run.
type KnownTools struct {
	Servers []journal.OfferedServer
	// IsHostTool reports whether the process has a host tool, even if the Spec does not use it.
	IsHostTool func(name string) bool
	// List returns the Spec's tools, including those that the user may not call.
	List func() []Tool
	// Find returns the server's alias and the input schema of the callable tool with a public name. The schema is nil if there
	// is no such tool. Find itself may be nil.
	Find func(public string) (server string, schema []byte)
	// IsPartial means that a server may have tools that List lacks, as in an evaluation.
	IsPartial bool
}

// lacks reports whether a pattern is known to match no tool. That is not known if the pattern belongs to a server whose
// list is unavailable.
func (k KnownTools) lacks(pattern string) bool {
	if _, builtIn := toolkind.BuiltIn(pattern); builtIn != nil || k.IsHostTool(pattern) {
		return false
	}
	for _, server := range k.Servers {
		isListed := server.Reachable && server.ToolCount > 0
		if !isListed && strings.HasPrefix(pattern, narrow.Prefix(server.Name)) {
			return false
		}
	}
	return !slices.ContainsFunc(k.List(), func(tool Tool) bool { return tool.MayBe(pattern) })
}

// restriction is a setting that would silently restrict nothing if its pattern were misspelled.
type restriction struct {
	// name is the name of a custom rule if isRule is set, and otherwise the path of a setting.
	name     string
	isRule   bool
	patterns []string
}

func (r restriction) String() string {
	if r.isRule {
		return "the rule " + r.name
	}
	return r.name
}

// restricting returns the rules that deny, those that ask, and those that count.
func (l *List) restricting() [3][]rule {
	return [...][]rule{l.byVerdict[journal.VerdictDeny], l.byVerdict[journal.VerdictAsk], l.totals}
}

// restrictions yields the rules that deny, ask or count, the bindings, the labels, and approvals.always.
func (r Rules) restrictions(yield func(restriction) bool) {
	for _, list := range [...]*List{r.Process.custom, r.Tenant} {
		if list == nil {
			continue
		}
		for _, rules := range list.restricting() {
			for i := range rules {
				if !yield(restriction{name: rules[i].Name, isRule: true, patterns: rules[i].Tools}) {
					return
				}
			}
		}
	}
	for binding := range r.Bindings().all {
		if !yield(restriction{name: "bind", patterns: binding.Tools}) {
			return
		}
	}
	for _, name := range r.Process.labels {
		if !yield(restriction{name: "labels." + name, patterns: LabelledTools(r.Process.settings.Labels[name])}) {
			return
		}
	}
	yield(restriction{name: "approvals.always", patterns: r.Process.settings.Always})
}

// holdIfMisspelled handles a call that all checks allow. If a restriction was probably meant for its tool, as a rule for
// shop__refnud is for shop__refund, the call needs approval. Otherwise holdIfMisspelled returns allowed.
func (r Rules) holdIfMisspelled(call *Call, allowed Decision) Decision {
	if call.Known.List == nil {
		return allowed
	}
	for setting := range r.restrictions {
		for _, pattern := range setting.patterns {
			if setting.misspells(pattern, call.Tool) && call.Known.lacks(pattern) {
				details := fmt.Sprintf("%q matches no tool, but nearly names %s; correct it", pattern, call.Tool.Full)
				reason := journal.HoldReason{Kind: journal.HoldRule, Rule: setting.name, Details: details}
				return ask(BySpelling, fmt.Sprintf("%s (%s)", setting, details), reason)
			}
		}
	}
	return allowed
}

// misspells reports whether one of the restriction's patterns nearly names a tool that none of them covers.
func (r restriction) misspells(pattern string, tool Tool) bool {
	return !tool.ByName() && tool.isNearlyNamedBy(pattern) && !slices.ContainsFunc(r.patterns, tool.MayBe)
}

// IsMisspelling reports whether written is the name actual in another case, with other separators, or with one typo.
func IsMisspelling(written, actual string) bool {
	return written != actual && !strings.HasSuffix(written, "*") && Tool{Full: actual}.isNearlyNamedBy(written)
}

// isNearlyNamedBy reports whether a pattern is the tool's name without its prefix, in another case, with other separators,
// or with one typo. A pattern that ends in "*" counts only if it matches in another case.
func (t Tool) isNearlyNamedBy(pattern string) bool {
	if prefix, isPrefix := strings.CutSuffix(pattern, "*"); isPrefix {
		return len(t.Full) >= len(prefix) && strings.EqualFold(t.Full[:len(prefix)], prefix)
	}
	if t.isNamedWithoutPrefix(pattern) {
		return true
	}
	// This runs for every pattern and call, so reject most patterns before allocating.
	if gap := countAlphanumeric(pattern) - countAlphanumeric(t.Full); gap < -1 || gap > 1 {
		return false
	}
	written := wordsOf(pattern)
	actual := wordsOf(t.Full)
	if strings.Join(written, "") == strings.Join(actual, "") {
		return true
	}
	if len(written) != len(actual) {
		return false
	}
	first := 0
	for written[first] == actual[first] {
		first++
	}
	if !slices.Equal(written[first+1:], actual[first+1:]) {
		return false
	}
	if first < len(wordsOf(t.Server)) { // aliases such as storea and storeb belong to different servers
		return isTransposition(written[first], actual[first])
	}
	return isTypo(written[first], actual[first])
}

// isTypo reports whether one word is probably a slip for the other. A server may list different tools for each user, so a
// rule can name a real tool that is missing from this list. The usual differences between real names therefore do not
// count: get and set, v1 and v2, user and users, role and rule.
func isTypo(a, b string) bool {
	const shortWord = 4
	switch {
	case isTransposition(a, b):
		return true
	case spelling.Distance(a, b, 1) != 1, a[0] != b[0], strings.ContainsFunc(a+b, unicode.IsDigit):
		return false
	case len(a) == len(b):
		return len(a) > shortWord
	default:
		return a != b+"s" && b != a+"s"
	}
}

// isTransposition reports whether two words differ only in the order of two adjacent letters.
func isTransposition(a, b string) bool {
	if len(a) != len(b) {
		return false
	}
	for i := range len(a) - 1 {
		if a[i] != b[i] {
			areLetters := unicode.IsLetter(rune(a[i])) && unicode.IsLetter(rune(b[i]))
			return areLetters && a[i] == b[i+1] && a[i+1] == b[i] && a[i+2:] == b[i+2:]
		}
	}
	return false
}

// wordsOf splits a name such as shop__refundOrder into the words shop, refund and order.
func wordsOf(name string) []string {
	var spaced strings.Builder
	var previous rune
	for _, r := range name {
		if unicode.IsUpper(r) && unicode.IsLower(previous) {
			spaced.WriteByte(' ')
		}
		spaced.WriteRune(unicode.ToLower(r))
		previous = r
	}
	return strings.FieldsFunc(spaced.String(), func(r rune) bool { return !isAlphanumeric(r) })
}

func countAlphanumeric(name string) (count int) {
	for _, r := range name {
		if isAlphanumeric(r) {
			count++
		}
	}
	return count
}

func isAlphanumeric(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) }
