// Package excerpt selects the parts of a large text that a model gets: the start and the end with a mark that stands for
// the rest, or the lines that match a pattern.
package excerpt

import (
	"cmp"
	"strings"
	"unicode/utf8"

	"github.com/psych-systems/psych-go/model"
)

// MaxWhole is the size of the largest result that is shown whole by default.
const MaxWhole = 32 << 10

// Limits has the same fields as output.Limits, which documents them.
type Limits struct{ Above, Head, Tail int }

// Of returns an excerpt of text, and a description of the full text whose Digest is not set. If text is short
// enough, it returns text and nil.
func Of(text string, mark Mark, limits Limits) (string, *model.FullText) {
	above := cmp.Or(limits.Above, MaxWhole)
	headLimit := cmp.Or(limits.Head, 8<<10)
	tailLimit := cmp.Or(limits.Tail, 4<<10)
	text = Valid(text)
	if len(text) <= above || len(text) <= headLimit+tailLimit {
		return text, nil
	}
	head := text[:PieceEnd(text, 0, headLimit)]
	tail := text[tailStart(text, tailLimit):]
	omitted := text[len(head) : len(text)-len(tail)]
	full := &model.FullText{Bytes: len(text), Head: len(head), Tail: len(tail), Lines: strings.Count(omitted, "\n")}
	if !strings.HasSuffix(omitted, "\n") {
		full.Lines++
	}
	if shown := mark.join(head, tail, *full); len(shown) < len(text) {
		return shown, full
	}
	return text, nil
}

// Shorten cuts an excerpt further. The omission notice still describes the original text, but its count of
// omitted lines may be one too high.
func Shorten(shown string, full model.FullText, mark Mark, limits Limits) string {
	if !describes(full, shown) {
		return shown
	}
	head := shown[:full.Head]
	tail := shown[len(shown)-full.Tail:]
	end := PieceEnd(head, 0, limits.Head)
	start := 0
	if limits.Tail < len(tail) {
		start = tailStart(tail, limits.Tail)
	}
	full.Lines += strings.Count(head[end:], "\n") + strings.Count(tail[:start], "\n")
	return mark.join(head[:end], tail[start:], full)
}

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
