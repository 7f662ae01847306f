package writelist

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"regexp"
	"strings"
	"unicode"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/base/truncate"
)

const (
	// maxText is the length above which a string is shortened, and keptText is about how much of it remains.
	maxText, keptText = 200, 120
	// maxWord is the length above which a string without spaces is taken for content, such as base64, and not for an ID.
	maxWord = 1024
)

// identifierName matches the names of arguments that identify something, such as "id", "order_ids", "orderId" and "path".
var identifierName = regexp.MustCompile(`(?i:(^|[^a-z])(id|uuid|key|arn|ref|url|uri|path)s?)$|[a-z](Id|ID|Key|Arn|Ref|Url|URL|Uri|URI|Path)s?$`)

// ShortenArguments returns arguments as one line of JSON with its long strings shortened. It keeps the order of keys and
// the spelling of numbers. The result is the same before and after a store has reformatted the arguments, and contains
// no "<", so an argument cannot close the list. It is "" if the arguments are invalid, or too large for any list.
func ShortenArguments(arguments []byte) string { return rewrite(arguments, shortenText, MaxBytes) }

// WholeArguments is like [ShortenArguments], but omits nothing.
func WholeArguments(arguments []byte) string {
	return rewrite(arguments, func(text string) string { return text }, math.MaxInt)
}

// rewrite returns arguments as one line of JSON, in which shorten has replaced each long string that is not an ID. It
// returns "" if the arguments are invalid, or the line has more than limit bytes.
func rewrite(arguments []byte, shorten func(string) string, limit int) string {
	if rawjson.Absent(bytes.TrimSpace(arguments)) {
		return "{}"
	}
	var compact bytes.Buffer
	if json.Compact(&compact, arguments) != nil {
		return ""
	}
	var short strings.Builder
	var name string // of the latest member, which also names the elements of its array
	for rest := compact.Bytes(); len(rest) > 0; {
		if short.Len() > limit {
			return ""
		}
		if rest[0] != '"' {
			short.WriteByte(rest[0])
			rest = rest[1:]
			continue
		}
		end := stringEnd(rest)
		var text string
		_ = json.Unmarshal(rest[:end], &text) // Compact has validated it
		rest = rest[end:]
		if bytes.HasPrefix(rest, []byte(":")) {
			name = text
		} else if len(text) > maxText && !isIdentifier(name, text) {
			text = shorten(text)
		}
		short.WriteString(unescapeSafe.Replace(quote(text)))
	}
	if short.Len() > limit {
		return ""
	}
	return short.String()
}

// unescapeSafe restores the characters that encoding/json escapes for HTML, except "<". URLs are full of them.
var unescapeSafe = strings.NewReplacer(`\\`, `\\`, `\u003e`, ">", `\u0026`, "&")

// stringEnd returns the length of the string at the start of valid JSON, with its quotes.
func stringEnd(encoded []byte) int {
	i := 1
	for encoded[i] != '"' {
		if encoded[i] == '\\' {
			i++
		}
		i++
	}
	return i + 1
}

// isIdentifier reports whether a string may be an ID or a number, of which a part would be useless or misleading.
func isIdentifier(name, text string) bool {
	isWord := len(text) <= maxWord && !strings.ContainsFunc(text, unicode.IsSpace) && !strings.ContainsFunc(text, isUnspaced)
	return isWord || identifierName.MatchString(name)
}

// isUnspaced reports whether r belongs to a script whose sentences have no spaces.
func isUnspaced(r rune) bool {
	return unicode.In(r, unicode.Han, unicode.Hiragana, unicode.Katakana, unicode.Thai, unicode.Lao, unicode.Khmer, unicode.Myanmar)
}

// shortenedSuffix ends each string that has been shortened.
const shortenedSuffix = " more bytes]"

// shortenText returns the start of text and the size of the rest.
func shortenText(text string) string {
	head := firstWords(text)
	return fmt.Sprintf("%s[%d%s", head, len(text)-len(head), shortenedSuffix)
}

// IsShortened reports whether a string in the result of [ShortenArguments] may have been shortened.
func IsShortened(text string) bool { return strings.HasSuffix(text, shortenedSuffix) }

// firstWords returns the start of text. It cuts between words, so that "pay 12500" never becomes "pay 125".
func firstWords(text string) string {
	head := truncate.Bytes(text, keptText)
	return strings.TrimRightFunc(head, func(r rune) bool { return !unicode.IsSpace(r) && !isUnspaced(r) })
}
