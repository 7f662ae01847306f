package excerpt

import (
	"strings"
	"unicode/utf8"
)

// lineSlack is the fraction of a piece, as a divisor, that may be dropped to cut it at a line break.
const lineSlack = 4

// Valid returns text in its recorded form. As in JSON, each byte that is not UTF-8 becomes one
// U+FFFD, so offsets are the same before and after a result is recorded.
func Valid(text string) string {
	if utf8.ValidString(text) {
		return text
	}
	var out strings.Builder
	out.Grow(len(text) + len(text)/8)
	for _, r := range text {
		out.WriteRune(r)
	}
	return out.String()
}

// RuneStart returns the character boundary at or before an offset.
func RuneStart(text string, at int) int {
	for at > 0 && at < len(text) && !utf8.RuneStart(text[at]) {
		at--
	}
	return at
}

// PieceEnd returns the end of the piece of at most limit bytes from start. It prefers a nearby line
// break to a character boundary.
func PieceEnd(text string, start, limit int) int {
	if limit >= len(text)-start {
		return len(text)
	}
	end := max(start, RuneStart(text, start+limit))
	if newline := strings.LastIndexByte(text[start:end], '\n'); newline >= 0 && newline+1 >= limit-limit/lineSlack {
		return start + newline + 1
	}
	return end
}

// tailStart returns the start of the last piece of at most limit bytes.
func tailStart(text string, limit int) int {
	start := len(text) - min(limit, len(text))
	for start < len(text) && !utf8.RuneStart(text[start]) {
		start++
	}
	if newline := strings.IndexByte(text[start:], '\n'); newline >= 0 && newline < limit/lineSlack {
		return start + newline + 1
	}
	return start
}
