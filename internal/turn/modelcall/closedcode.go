package modelcall

import (
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/lazyregexp"
)

// A [codeTracker] follows a stream, so it must treat everything after a stray backtick as code. In a complete text, the
// missing end shows that such a delimiter opens nothing. This file finds the code that does have an end.

// codeDelimiter matches a run of backticks, a fence of tildes, and a tag of the HTML elements pre and code. It also matches
// a line break, and a blank line as a whole.
var codeDelimiter = lazyregexp.New("(?m)`+|^[ \\t>]*~{3,}|</?(?:pre|code)(?:\\s[^<>]*)?>|\\n(?:[ \\t\\r]*\\n)?")

// maxDelimiters limits how far the search for the end of one span or block looks, so that it takes linear time.
const maxDelimiters = 1000

// delimiter is a match of [codeDelimiter] other than a line break.
type delimiter struct {
	// text is the run or the tag, without indentation and attributes, as in "```" or "<pre".
	text            string
	start, end      int
	line, paragraph int
	endsLine        bool
	// isPaired reports that the delimiter is the second of a pair on its line, as at the end of "Use `x`".
	isPaired bool
}

func delimitersIn(text string) (found []delimiter) {
	var next delimiter
	for _, at := range codeDelimiter.FindAllStringIndex(text, -1) {
		match := text[at[0]:at[1]]
		if match[0] == '\n' {
			next.line++
			next.paragraph += strings.Count(match, "\n") - 1
			continue
		}
		next.text = strings.Fields(strings.Trim(match, " \t>"))[0]
		next.start = at[0]
		next.end = at[1]
		rest := strings.TrimLeft(text[next.end:], " \t\r")
		next.endsLine = rest == "" || rest[0] == '\n'
		next.isPaired = false
		if len(found) > 0 {
			previous := found[len(found)-1]
			next.isPaired = previous.line == next.line && previous.text == next.text && !previous.isPaired
		}
		found = append(found, next)
	}
	return found
}

// closes reports whether d ends the code that opening has started.
func (d delimiter) closes(opening delimiter) bool {
	switch {
	case opening.text[0] == '<':
		return d.text == "</"+opening.text[1:]
	case d.line == opening.line:
		return d.text == opening.text
	case !d.endsLine: // such as a backtick in the arguments of a call
		return false
	case len(opening.text) >= minFence:
		return strings.HasPrefix(d.text, opening.text)
	}
	return d.text == opening.text && d.paragraph == opening.paragraph && !d.isPaired
}

// codeRange is the offsets of a code span, a fenced block or an HTML element, including its delimiters.
type codeRange struct{ start, end int }

// closedCode holds the code of a text that has an end, in order.
type closedCode []codeRange

func closedCodeIn(text string) (code closedCode) {
	for rest := delimitersIn(text); len(rest) > 0; {
		opening := rest[0]
		rest = rest[1:]
		i := slices.IndexFunc(rest[:min(len(rest), maxDelimiters)], func(d delimiter) bool { return d.closes(opening) })
		if i >= 0 {
			code = append(code, codeRange{opening.start, rest[i].end})
			rest = rest[i+1:]
		}
	}
	return code
}

// contains reports whether an offset is after the start of some code and before its end.
func (c closedCode) contains(offset int) bool {
	i, _ := slices.BinarySearchFunc(c, offset, func(r codeRange, offset int) int { return r.start - offset })
	return i > 0 && offset < c[i-1].end
}
