package charset

import (
	"bytes"
	"slices"
	"strings"
)

// Excel's "CSV (Macintosh)" and some exports end each line with CR alone. Everything that counts, searches or shows lines
// expects LF, so such a text is converted when it is read. Both are one byte, so all offsets stay valid.
//
// A line break in a quoted cell belongs to the cell's value. It neither decides what the text's line ends are, nor is it
// converted. A text that has LF line ends stays as it is, because a CR in it has another meaning, as in a progress bar.

// WithLF returns t with LF in place of its line ends, if those are CR. [Text.Encode] restores them.
func (t Text) WithLF() Text {
	body, last := cutFinalLF(t.UTF8)
	if bytes.IndexByte(body, '\r') < 0 || !endsLinesWithCR(body) {
		return t
	}
	t.UTF8 = slices.Concat(replaceLineEnds(body, '\n'), last)
	t.hadCR = true
	t.finalLF = last
	return t
}

// RestoreLineEnds returns edited, which is a changed copy of t.UTF8, with the line ends that t had before [Text.WithLF].
func (t Text) RestoreLineEnds(edited []byte) []byte {
	if !t.hadCR {
		return edited
	}
	if body, found := bytes.CutSuffix(edited, t.finalLF); found {
		return append(replaceLineEnds(body, '\r'), t.finalLF...)
	}
	return replaceLineEnds(edited, '\r')
}

// StringWithLF is like [Text.WithLF] for a string.
func StringWithLF(text string) string {
	if !strings.Contains(text, "\r") || strings.Count(text, "\r") == strings.Count(text, "\r\n") {
		return text // save the copies
	}
	return string(Text{UTF8: []byte(text)}.WithLF().UTF8)
}

// cutFinalLF splits off the LF or CRLF at the end of a text. Editors and shells add one whatever the other line ends are.
func cutFinalLF(text []byte) (body, last []byte) {
	body, found := bytes.CutSuffix(text, []byte("\n"))
	if found {
		body = bytes.TrimSuffix(body, []byte("\r"))
	}
	return body, text[len(body):]
}

// endsLinesWithCR reports whether a text has line ends, and all of them are CR.
func endsLinesWithCR(text []byte) bool {
	first := nextLineEnd(text, 0)
	for at := first; at >= 0; at = nextLineEnd(text, at+1) {
		if text[at] == '\n' {
			return false
		}
	}
	return first >= 0
}

// replaceLineEnds returns a copy of text in which each CR or LF outside a quoted cell is lineEnd.
func replaceLineEnds(text []byte, lineEnd byte) []byte {
	text = bytes.Clone(text)
	for at := nextLineEnd(text, 0); at >= 0; at = nextLineEnd(text, at+1) {
		text[at] = lineEnd
	}
	return text
}

// cellSeparators are the bytes that may precede or follow a cell.
const cellSeparators = ",;\t|\r\n"

func separatesCells(b byte) bool { return strings.IndexByte(cellSeparators, b) >= 0 }

// nextLineEnd returns the offset of the next CR or LF outside a quoted cell, or -1. start is the start of a line.
func nextLineEnd(text []byte, start int) int {
	if start == 0 && bytes.HasPrefix(text, []byte(byteOrderMark)) {
		start = len(byteOrderMark)
	}
	for at := start; at < len(text); at++ {
		switch text[at] {
		case '\r', '\n':
			return at
		case '"':
			if at == start || separatesCells(text[at-1]) {
				at = closingQuote(text, at)
			}
		}
	}
	return -1
}

// closingQuote returns the offset of the quote that closes the cell which starts at the offset opening. If no quote does,
// the first one is ordinary text, and closingQuote returns opening.
func closingQuote(text []byte, opening int) int {
	for at := opening + 1; at < len(text); at++ {
		switch {
		case text[at] != '"':
		case at+1 == len(text), separatesCells(text[at+1]):
			return at
		case text[at+1] == '"': // an escaped quote
			at++
		default:
			return opening
		}
	}
	return opening
}
