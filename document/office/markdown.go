package office

import (
	"bytes"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/lazyregexp"
	"github.com/psych-systems/psych-go/internal/base/truncate"
)

// block is a paragraph, a heading, an item of a list or a table, in Markdown.
type block struct {
	text   string
	isItem bool
	// continues means that the block is the rest of the previous one's line, as after a drop cap.
	continues bool
}

// separator returns what precedes a block: an empty line, except between the items of a list.
func (b block) separator(afterItem bool) string {
	switch {
	case b.continues:
		return ""
	case b.isItem && afterItem:
		return "\n"
	}
	return "\n\n"
}

// blockOf returns a block with the given text, or none if that is blank.
func blockOf(text string) []block {
	if strings.TrimSpace(text) == "" {
		return nil
	}
	return []block{{text: text}}
}

// blockSyntax matches the start of a line that Markdown would take for a heading, a quotation, a table's row or code.
var blockSyntax = lazyregexp.New(`(?m)^(?:#{1,6} |>|\||` + "```)")

// paragraph returns the block for ordinary text.
func paragraph(text string) []block {
	return blockOf(blockSyntax.ReplaceAllString(text, `\$0`))
}

func heading(level int, text string) block {
	const maxLevel = 6
	return block{text: strings.Repeat("#", min(level, maxLevel)) + " " + strings.ReplaceAll(text, "\n", "<br>")}
}

const bullet = "-"

// item returns an item of a list. Its label is a [bullet] or a number such as "2.", and its depth counts from 0.
func item(depth int, label, text string) block {
	indent := strings.Repeat("    ", depth)
	return block{text: indent + label + " " + strings.ReplaceAll(text, "\n", "<br>"), isItem: true}
}

// joinBlocks returns the text of blocks.
func joinBlocks(blocks []block) string {
	var text strings.Builder
	for i, block := range blocks {
		if i > 0 {
			text.WriteString(block.separator(blocks[i-1].isItem))
		}
		text.WriteString(block.text)
	}
	return text.String()
}

// joinLines returns the text of blocks without empty lines between them, as for a cell or a comment.
func joinLines(blocks []block) string {
	var text strings.Builder
	for i, block := range blocks {
		if i > 0 && !block.continues {
			text.WriteByte('\n')
		}
		text.WriteString(block.text)
	}
	return text.String()
}

var quoter = strings.NewReplacer("\n\n", "\n>\n> ", "\n", "\n> ")

// quoted returns blocks as one quotation under a title such as "[text box]".
func (r *reader) quoted(title string, blocks []block) []block {
	if len(blocks) == 0 {
		return blockOf(title)
	}
	return blockOf(r.hold(title + quoter.Replace("\n"+joinBlocks(blocks))))
}

func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }

// by returns " by NAME" for the author of a comment or a change, or "" if there is none.
func by(author string) string {
	const maxName = 100
	if author == "" {
		return ""
	}
	return " by " + truncate.Line(author, maxName)
}

// mark encloses text to show a property of it. The zero mark adds nothing.
type mark struct{ open, close string }

var (
	hiddenMark      = mark{"[hidden: ", "]"}
	promptMark      = mark{"[not filled in: ", "]"}
	struckMark      = mark{"~~", "~~"}
	superscriptMark = mark{"<sup>", "</sup>"}
	subscriptMark   = mark{"<sub>", "</sub>"}
)

// linkMark returns the mark for a link, or the zero mark for an empty URL.
func linkMark(url string) mark {
	switch {
	case url == "":
		return mark{}
	case strings.ContainsAny(url, " ()"):
		return mark{"[", "](<" + url + ">)"}
	}
	return mark{"[", "](" + url + ")"}
}

// scriptMark returns the mark for the value of a vertAlign property in Word or Excel.
func scriptMark(alignment string) mark {
	switch alignment {
	case "superscript":
		return superscriptMark
	case "subscript":
		return subscriptMark
	}
	return mark{}
}

// The layers of [marks], from the outermost to the innermost.
const (
	insertionLayer = iota
	deletionLayer
	visibilityLayer
	linkLayer
	strikeLayer
	scriptLayer
	layers
)

// marks holds all marks of a piece of text.
type marks [layers]mark

// with returns m with one more mark. The zero mark changes nothing.
func (m marks) with(layer int, added mark) marks {
	if added != (mark{}) {
		m[layer] = added
	}
	return m
}

// over returns m with the marks of outer in its empty layers.
func (m marks) over(outer marks) marks {
	for layer, mark := range m {
		outer = outer.with(layer, mark)
	}
	return outer
}

func (m marks) has(layer int) bool { return m[layer] != mark{} }

// line builds the text of one paragraph or cell. Word splits text into runs at arbitrary points, even within a number,
// so a mark stays open for as long as the following pieces have it too.
//
// A model may read one line without its neighbors, as in the results of grep. So all marks close before a line break, and
// open again after it.
type line struct {
	reader *reader
	text   []byte
	open   marks
	// space is white space that has yet to be written. It goes outside of marks, as Markdown requires.
	space []byte
}

func (r *reader) newLine() *line { return &line{reader: r} }

// addText appends text of the file, which is set in the given font.
func (l *line) addText(text, font string, m marks) {
	text = l.reader.decodeSymbols(text, font)
	if strings.TrimSpace(text) != "" {
		l.reader.hasText = true
	}
	l.add(strings.ReplaceAll(text, "~~", `\~\~`), m)
}

// add appends text that needs no conversion, such as a placeholder.
func (l *line) add(text string, m marks) {
	for piece := range strings.Lines(text) {
		l.addPiece(piece, m)
	}
}

// addPiece appends text that has no line break, except at its end.
func (l *line) addPiece(text string, m marks) {
	const whiteSpace = " \t\n"
	core := strings.Trim(text, whiteSpace)
	if core == "" {
		l.space = append(l.space, text...)
		return
	}
	leading, trailing, _ := strings.Cut(text, core)
	l.space = append(l.space, leading...)
	l.switchTo(m)
	l.append(core)
	l.space = append(l.space, trailing...)
}

// switchTo closes the marks that end, writes the pending space, and opens the marks that start.
func (l *line) switchTo(m marks) {
	startsLine := bytes.ContainsRune(l.space, '\n')
	shared := 0
	for !startsLine && shared < layers && l.open[shared] == m[shared] {
		shared++
	}
	for layer := layers - 1; layer >= shared; layer-- {
		l.append(l.open[layer].close)
	}
	l.append(string(l.space))
	l.space = l.space[:0]
	for _, mark := range m[shared:] {
		l.append(mark.open)
	}
	l.open = m
}

func (l *line) append(text string) { l.text = append(l.text, l.reader.hold(text)...) }

// finish closes all marks and returns the text.
func (l *line) finish() string {
	l.switchTo(marks{})
	return string(l.text)
}

// marked returns text within marks.
func (r *reader) marked(text string, m marks) string {
	l := r.newLine()
	l.add(text, m)
	return l.finish()
}
