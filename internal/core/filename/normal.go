package filename

import (
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"

	"github.com/psych-systems/psych-go/internal/base/visible"
)

// Normalize returns the spelling of a name or path that a user would type: accents are composed (NFC), every kind of
// space is U+0020, and a blank character such as U+3164 is "_". For example, macOS writes "a\u0308" for "ä", and puts U+202F
// into the names of screenshots. New files get normalized names.
func Normalize(name string) string {
	return norm.NFC.String(strings.Map(func(r rune) rune {
		if unicode.Is(unicode.Zs, r) {
			return ' '
		} else if visible.Blank(r) {
			return '_'
		}
		return r
	}, name))
}
