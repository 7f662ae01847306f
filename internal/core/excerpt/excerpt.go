// Package excerpt cuts a large tool result to its start and end, with a notice of what is omitted.
package excerpt

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/narrow"
)

// MaxWhole is the size of the largest result that is shown whole by default.
const MaxWhole = 32 << 10

// Limits has the same fields as output.Limits, which documents them.
type Limits struct{ Above, Head, Tail int }

// Of returns an excerpt of text, and a description of the full text whose Digest is not set. If text is short
// enough, it returns text and nil.
func Of(text, handle string, limits Limits) (string, *model.FullText) {
	above, headLimit, tailLimit := cmp.Or(limits.Above, MaxWhole), cmp.Or(limits.Head, 8<<10), cmp.Or(limits.Tail, 4<<10)
	text = Valid(text)
	if len(text) <= above || len(text) <= headLimit+tailLimit {
		return text, nil
	}
	head, tail := text[:PieceEnd(text, 0, headLimit)], text[tailStart(text, tailLimit):]
	omitted := text[len(head) : len(text)-len(tail)]
	full := &model.FullText{Bytes: len(text), Head: len(head), Tail: len(tail), Lines: strings.Count(omitted, "\n")}
	if !strings.HasSuffix(omitted, "\n") {
		full.Lines++
	}
	if shown := join(head, tail, handle, *full); len(shown) < len(text) {
		return shown, full
	}
	return text, nil
}

// Shorten cuts an excerpt further. The omission notice still describes the original text, but its count of
// omitted lines may be one too high.
func Shorten(shown string, full model.FullText, handle string, limits Limits) string {
	if full.Head < 0 || full.Tail < 0 || full.Head+full.Tail > len(shown) {
		return shown
	}
	head, tail := shown[:full.Head], shown[len(shown)-full.Tail:]
	end, start := PieceEnd(head, 0, limits.Head), 0
	if limits.Tail < len(tail) {
		start = tailStart(tail, limits.Tail)
	}
	full.Lines += strings.Count(head[end:], "\n") + strings.Count(tail[:start], "\n")
	return join(head[:end], tail[start:], handle, full)
}

func join(head, tail, handle string, full model.FullText) string {
	lines, separator := fmt.Sprintf("%d lines", full.Lines), ""
	if full.Lines == 1 {
		lines = "1 line"
	}
	if head != "" && !strings.HasSuffix(head, "\n") {
		separator = "\n"
	}
	return fmt.Sprintf("%s%s[%d of %d bytes in %s are left out here; %s with handle %q reads them, from offset %d on]\n%s",
		head, separator, full.Bytes-len(head)-len(tail), full.Bytes, lines, narrow.ReadToolOutput, handle, len(head), tail)
}
