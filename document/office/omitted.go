package office

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/truncate"
)

// omission is a kind of content that the text does not show.
type omission struct {
	// name is a noun whose plural ends in "s".
	name string
	// isHarmless marks what ordinary files have for decoration or for their own workings. It causes no warning.
	isHarmless bool
}

var (
	picture       = omission{name: "picture", isHarmless: true}
	plainShape    = omission{name: "shape", isHarmless: true}
	trendLine     = omission{name: "trend line", isHarmless: true}
	sparkline     = omission{name: "sparkline", isHarmless: true}
	phoneticGuide = omission{name: "phonetic guide", isHarmless: true}
	namedRange    = omission{name: "named range", isHarmless: true}
	formatRule    = omission{name: "conditional format", isHarmless: true}
	macroProject  = omission{name: "macro project", isHarmless: true}
	lineNumbering = omission{name: "line numbering", isHarmless: true}
	pageNumbering = omission{name: "per-page note numbering", isHarmless: true}

	embeddedObject = omission{name: "embedded object"}
	recording      = omission{name: "recording"}
	looseArrow     = omission{name: "arrow"}
	errorBar       = omission{name: "error bar"}
	inkDrawing     = omission{name: "ink drawing"}
	formControl    = omission{name: "form control"}
	emptyChart     = omission{name: "chart"}
	emptyField     = omission{name: "uncalculated field"}
	unknownSymbol  = omission{name: "symbol"}
	unknownLabel   = omission{name: "list label"}
	unknownElement = omission{name: "unknown element"}
	damagedPart    = omission{name: "damaged part"}
)

// omit counts something that is not shown, and returns its placeholder. details may describe it, as in
// "[picture: A red bicycle]".
func (r *reader) omit(kind omission, details ...string) string {
	r.omitted[kind]++
	return r.hold(note(kind.name, details...))
}

// unknown returns the placeholder for an element that a walk has no case for. It includes any text of the element.
func (r *reader) unknown(element *node) string {
	const maxName = 40
	words := r.newLine()
	addWords(words, element, marks{})
	return r.omit(unknownElement, "<"+truncate.Marked(element.name, maxName)+">", words.finish())
}

// addWords appends all text within an element, with the marks of its tracked changes.
func addWords(l *line, element *node, m marks) {
	m = withChange(m, element)
	if text := oneLine(string(element.data)); text != "" {
		l.add(text+" ", m)
	}
	for _, child := range element.children {
		addWords(l, child, m)
	}
}

// note returns a remark of ours in brackets, with those details that are not empty.
func note(label string, details ...string) string {
	if text := oneLine(strings.Join(details, " ")); text != "" {
		return "[" + label + ": " + text + "]"
	}
	return "[" + label + "]"
}

// omissions lists what is not shown, as in "2 pictures, 1 embedded object".
func (r *reader) omissions() string {
	kinds := slices.SortedFunc(maps.Keys(r.omitted), func(a, b omission) int {
		return cmp.Or(cmp.Compare(r.omitted[b], r.omitted[a]), cmp.Compare(a.name, b.name))
	})
	counts := make([]string, len(kinds))
	for i, kind := range kinds {
		counts[i] = fmt.Sprintf("%d %s", r.omitted[kind], kind.name)
		if r.omitted[kind] > 1 {
			counts[i] += "s"
		}
	}
	return strings.Join(counts, ", ")
}

// mayLackContent reports whether what is not shown may matter. If a file has pictures and no text, as a scan does, the
// pictures are its content.
func (r *reader) mayLackContent() bool {
	for kind := range r.omitted {
		if !kind.isHarmless {
			return true
		}
	}
	return r.omitted[picture] > 0 && !r.hasText
}

// countMacros counts the macros of the file whose main part is given.
func (r *reader) countMacros(main *part) {
	for range main.allLinked("vbaProject") {
		r.omit(macroProject)
	}
}
