package excerpt

import (
	"strings"
	"unicode/utf8"
)

// lineSlack limits how much a chunk may be shortened so that it ends at a line break: by at most 1/lineSlack
// of its size limit.
const lineSlack = 4

// Valid returns text as the journal stores it. As in JSON, each byte that is not valid UTF-8 becomes one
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

// PieceEnd returns the end offset of a chunk that begins at start and has at most limit bytes. The chunk ends
// at a line break if there is one near the limit, and otherwise at a character boundary.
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

// tailStart returns the start offset of the final chunk of text, which has at most limit bytes.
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
