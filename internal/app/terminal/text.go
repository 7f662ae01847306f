// Package terminal renders Runs for the command line, as a transcript and a live status
// line. It escapes invisible characters in a call's arguments and in the names and reasons
// beside them, and strips control characters from other text of servers, models and files.
package terminal

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/psych-systems/psych-go/internal/base/visible"
)

// Printable reduces untrusted text to one line. It removes control, bidirectional and
// invisible characters, and collapses white space.
func Printable(text string) string {
	cleaned := strings.Map(func(r rune) rune {
		switch {
		case unicode.IsSpace(r):
			return ' '
		case r == utf8.RuneError, unicode.In(r, unicode.C):
			return -1
		default:
			return r
		}
	}, text)
	return strings.Join(strings.Fields(cleaned), " ")
}

// escaped is like [Printable], but escapes invisible characters instead of removing them.
func escaped(text string) string {
	return strings.Join(strings.Fields(visible.Lines(strings.ReplaceAll(text, "\r\n", "\n"))), " ")
}

// PrintableLines is like [Printable], but preserves newlines, tabs and spaces.
func PrintableLines(text string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == '\n', r == '\t':
			return r
		case r == utf8.RuneError, unicode.In(r, unicode.C):
			return -1
		default:
			return r
		}
	}, text)
}

// lastChars truncates a line to its last limit characters, including an ellipsis.
func lastChars(line string, limit int) string {
	runes := []rune(line)
	if len(runes) <= limit {
		return line
	}
	return "…" + string(runes[len(runes)-max(limit-1, 0):])
}

// wrap joins words into lines of at most width characters. A longer word gets its own line.
func wrap(words []string, width int) []string {
	var lines []string
	current := ""
	for _, word := range words {
		switch {
		case current == "":
			current = word
		case utf8.RuneCountInString(current)+1+utf8.RuneCountInString(word) <= width:
			current += " " + word
		default:
			lines = append(lines, current)
			current = word
		}
	}
	return append(lines, current)
}

// Plural formats a count with a noun that has a regular plural.
func Plural(count int, noun string) string {
	if count == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", count, noun)
}
