// Package terminal renders Runs for the command line, as a transcript and a live status
// line. It escapes invisible characters in a call's arguments and in the names and reasons
// beside them, and strips control characters from other text of servers, models and files.
package terminal

import (
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/psych-systems/psych-go/internal/base/visible"
)

// Printable reduces untrusted text to one line. It removes control, bidirectional and
// invisible characters other than joiners, and collapses white space.
func Printable(text string) string {
	cleaned := strings.Map(func(r rune) rune {
		switch {
		case unicode.IsSpace(r):
			return ' '
		case isUnprintable(r):
			return -1
		default:
			return r
		}
	}, text)
	return strings.Join(strings.Fields(cleaned), " ")
}

func isUnprintable(r rune) bool {
	return r == utf8.RuneError || (unicode.In(r, unicode.C) && !visible.InProse(r))
}

// wordGap matches where a line of prose may be wrapped. That excludes a single space beyond ASCII, such as the no-break
// space in a French amount. A run of those could push text to the start of a row, where it would look like a label.
var wordGap = regexp.MustCompile(`[\s\p{Z}]{2,}|[\s\p{Zl}\p{Zp}]`)

// proseWords splits a question or a message into words, which keep their joiners and emoji.
func proseWords(text string) []string {
	words := wordGap.Split(strings.TrimSpace(text), -1)
	for i, word := range words {
		words[i] = visible.Prose(word)
	}
	return words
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
		case isUnprintable(r):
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

// fitColumns returns the length in bytes of the longest prefix of a line that fits a number of columns. It assumes two
// columns for every character from the blocks that have wide ones, so the prefix may be shorter than possible.
func fitColumns(line string, columns int) int {
	const tabWidth = 8
	for i, r := range line {
		switch {
		case r == '\t':
			columns -= tabWidth
		case r >= 0x1100 && r < 0x1200, r >= 0x2300:
			columns -= 2
		default:
			columns--
		}
		if columns < 0 && i > 0 {
			return i
		}
	}
	return len(line)
}

// cutRow splits text after its first row on a screen: at a line break, or else at the last space that fits. full is
// false if all of the text fits and more may follow in the same row.
func cutRow(text string, columns int) (row, rest string, full bool) {
	row, rest, full = strings.Cut(text, "\n")
	end := fitColumns(row, columns)
	if end == len(row) {
		return row, rest, full
	}
	if space := strings.LastIndexByte(row[:end+1], ' '); space > 0 {
		return row[:space], text[space+1:], true
	}
	return row[:end], text[end:], true
}
