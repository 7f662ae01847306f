// Package stable encodes text for digests and keys, with the same result under every version of Go.
//
// An embedder chooses the compiler, and processes that were built with different ones may share a store. The standard
// library's output changes between versions, so this package keeps that of Go 1.26.
package stable

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/rangetable"

	"github.com/psych-systems/psych-go/internal/base/plainjson"
)

// JSONString returns a value that package json encodes like text, with the escape \ufffd for each byte that is not
// UTF-8. For text itself, Go 1.27 writes the character U+FFFD instead.
func JSONString(text string) any {
	if utf8.ValidString(text) {
		return text
	}
	encoded := []byte{'"'}
	start := 0
	for i := range text {
		if r, size := utf8.DecodeRuneInString(text[i:]); r == utf8.RuneError && size == 1 {
			encoded = appendEscaped(encoded, text[start:i])
			encoded = append(encoded, `\ufffd`...)
			start = i + 1
		}
	}
	encoded = appendEscaped(encoded, text[start:])
	return json.RawMessage(append(encoded, '"'))
}

// appendEscaped appends valid text as the content of a JSON string.
func appendEscaped(b []byte, text string) []byte {
	if text == "" {
		return b
	}
	quoted, _ := plainjson.Marshal(text) // a string always encodes
	return append(b, quoted[1:len(quoted)-1]...)
}

// Format is like [fmt.Sprintf], but returns bytes. For a string or a []string, its verb %q escapes every character that is
// newer than Unicode 15.0. Package fmt stops escaping a character, such as a new emoji, once Go's tables have it.
func Format(format string, arguments ...any) []byte {
	wrapped := slices.Clone(arguments)
	for i, argument := range arguments {
		switch argument := argument.(type) {
		case string:
			wrapped[i] = quotable(argument)
		case []string:
			list := make([]quotable, len(argument))
			for j, text := range argument {
				list[j] = quotable(text)
			}
			wrapped[i] = list
		}
	}
	return fmt.Appendf(nil, format, wrapped...)
}

var unicode15 = rangetable.Assigned("15.0.0")

// quotable is a string with the verb %q of [Format].
type quotable string

func (q quotable) Format(out fmt.State, verb rune) {
	if verb != 'q' {
		fmt.Fprintf(out, fmt.FormatString(out, verb), string(q))
		return
	}
	quoted := strconv.Quote(string(q))
	escaped := make([]byte, 0, len(quoted))
	for _, r := range quoted {
		switch {
		case r < utf8.RuneSelf || unicode.Is(unicode15, r):
			escaped = utf8.AppendRune(escaped, r)
		case r <= 0xffff:
			escaped = fmt.Appendf(escaped, `\u%04x`, r)
		default:
			escaped = fmt.Appendf(escaped, `\U%08x`, r)
		}
	}
	_, _ = out.Write(escaped) // it writes to a buffer
}
