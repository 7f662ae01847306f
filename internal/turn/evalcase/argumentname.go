package evalcase

import (
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/lazyregexp"
)

// argumentName holds the words of a path's last name, in lower case: customer and id for details.customerId.
type argumentName []string

var namePattern = lazyregexp.New(`\p{Lu}+[\p{Ll}\pN]*|[\pL\pN]\p{Ll}*`)

func nameOf(path string) (name argumentName) {
	for _, word := range namePattern.FindAllString(path[strings.LastIndex(path, ".")+1:], -1) {
		name = append(name, strings.ToLower(word))
	}
	return name
}

func (n argumentName) last() string {
	if len(n) == 0 {
		return ""
	}
	return n[len(n)-1]
}

// endsIn reports whether the name's last word, or its singular, is in a list.
func (n argumentName) endsIn(list string) bool {
	words := strings.Fields(list)
	return slices.Contains(words, n.last()) || slices.Contains(words, strings.TrimSuffix(n.last(), "s"))
}

func (n argumentName) isIdentifier() bool {
	return !n.isSize() && n.endsIn("id uuid key ref reference number no code sku slug handle name username email phone address url uri path file "+
		"order invoice ticket customer user account owner tenant project repo repository branch cursor token sql")
}

func (n argumentName) isRemark() bool {
	return n.endsIn("note reason comment why purpose explanation justification rationale memo remark thought intent context")
}

func (n argumentName) isSearch() bool {
	return n.endsIn("q query search question keyword term topic text prompt task message description")
}

func (n argumentName) isPresentation() bool {
	return n.endsIn("format field column include expand detail verbose verbosity history sort locale") || (len(n) > 0 && n[0] == "sort")
}

// isSize reports whether the argument limits how much is returned, as max_results does and max_price does not.
func (n argumentName) isSize() bool {
	switch {
	case n.endsIn("limit count size k n top depth length timeout"):
		return true
	case len(n) == 0:
		return false
	case n[0] == "max", n[0] == "num", n[0] == "per":
		return n.endsIn("max num result item row record hit page token char byte line")
	default:
		return n[0] == "timeout"
	}
}

func (n argumentName) isPosition() bool { return !n.isSize() && n.endsIn("page offset skip start") }
