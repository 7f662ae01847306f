package filename

import (
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"
)

// Normalize returns the spelling of a name or path that a user would type: accents are composed (NFC), and every kind of
// space is U+0020. For example, macOS writes "a\u0308" for "ä", and puts U+202F into the names of screenshots.
//
// New files get normalized names. [Unique] does not normalize, because it also derives the paths of recorded attachments.
func Normalize(name string) string {
	return norm.NFC.String(strings.Map(func(r rune) rune {
		if unicode.Is(unicode.Zs, r) {
			return ' '
		}
		return r
	}, name))
}
