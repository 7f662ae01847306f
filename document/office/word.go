package office

import (
	"cmp"
	"slices"
	"strings"
)

// wordReader converts a Word file. This file has its blocks, and wordtext.go what is within a paragraph.
type wordReader struct {
	*reader
	// part is the part that is being converted, such as the body or a footer.
	part     *part
	styles   wordStyles
	lists    lists
	notes    wordNotes
	sections wordSections
	// dropCap is the text of the previous paragraph, with its white space, if that is a drop cap.
	dropCap string
	// fields holds the fields that have started and not ended, the innermost last.
	fields []*field
	// tableDepth is the number of tables around the current element.
	tableDepth int
	// earlyRows holds the converted rows of the table that is being parsed; see [wordReader.readBody].
	earlyRows tableRows
}

// tableRows holds the converted rows of a table, and placeholders for its other content.
type tableRows struct {
	rows    [][]tableCell
	unknown []block
}

// document writes the body of a Word file, followed by its notes, comments, headers and footers.
func (r *reader) document(main *part) {
	w := &wordReader{
		reader: r,
		part:   main,
		styles: readWordStyles(main),
		lists:  readLists(main),
		notes:  newWordNotes(),
	}
	main.visitLinked("settings", w.readSettings)
	root, err := main.parse(w.readBody)
	r.fail(err)
	for _, element := range root.elements() {
		if element.name != "body" && element.name != "background" {
			r.write(blockOf(r.unknown(element))...)
		}
	}
	w.eachLinked(main, "footnotes", w.writeNotes)
	w.eachLinked(main, "endnotes", w.writeNotes)
	main.visitLinked("commentsExtended", w.readCommentStates)
	w.eachLinked(main, "comments", w.writeComments)
	w.writeMargins(main)
	r.countMacros(main)
}

func (w *wordReader) readSettings(_ *part, root *node) {
	w.sections.hasEvenPages = root.child("evenAndOddHeaders").isOn()
	for kind, counter := range w.notes.counters {
		counter.defaults = readNoteNumbering(root, kind, noteNumbering{})
	}
}

// readBody writes each block of the body as soon as it has been parsed. One table can be the whole document, and its
// nodes would take far more memory than its text, so the children of a table are converted one at a time too.
func (w *wordReader) readBody(ancestors []openElement, element *node) bool {
	const bodyDepth = 3 // the node for the whole part, the root and the body
	if len(ancestors) < bodyDepth || ancestors[bodyDepth-1].name != "body" {
		return false
	}
	inTable := len(ancestors) == bodyDepth+1 && ancestors[bodyDepth].name == "tbl"
	switch {
	case inTable && element.name != "tblPr":
		w.addRows(&w.earlyRows, &node{children: []*node{element}}, marks{})
	case len(ancestors) > bodyDepth:
		return false
	case element.name == "tbl":
		w.write(w.wordTable(element, w.earlyRows, marks{})...)
		w.earlyRows = tableRows{}
	default:
		w.write(w.block(element, marks{})...)
	}
	return true
}

// eachLinked makes each part of one kind the current one, and passes its root element to write.
func (w *wordReader) eachLinked(main *part, kind string, write func(root *node)) {
	main.visitLinked(kind, func(linked *part, root *node) {
		w.part = linked
		w.fields = nil
		w.dropCap = ""
		write(root)
	})
}

// wordMarkers lists the elements that may appear anywhere, and that only mark a position.
var wordMarkers = []string{
	"bookmarkStart", "bookmarkEnd", "proofErr", "permStart", "permEnd", "lastRenderedPageBreak",
	"commentRangeStart", "commentRangeEnd",
	"moveFromRangeStart", "moveFromRangeEnd", "moveToRangeStart", "moveToRangeEnd",
	"customXmlInsRangeStart", "customXmlInsRangeEnd", "customXmlDelRangeStart", "customXmlDelRangeEnd",
	"customXmlMoveFromRangeStart", "customXmlMoveFromRangeEnd", "customXmlMoveToRangeStart", "customXmlMoveToRangeEnd",
}

func isWordMarker(name string) bool { return slices.Contains(wordMarkers, name) }

// other handles an element for which a walk has no case. It returns a placeholder, or "" for a marker.
func (w *wordReader) other(element *node) string {
	if !isWordMarker(element.name) {
		return w.unknown(element)
	}
	w.trackCommentRange(element)
	return ""
}

// blocks converts the children of an element such as a cell or a text box.
func (w *wordReader) blocks(parent *node, m marks) []block {
	var blocks []block
	for _, element := range parent.elements() {
		blocks = append(blocks, w.block(element, m)...)
	}
	return blocks
}

func (w *wordReader) block(element *node, m marks) []block {
	switch element.name {
	case "p":
		return w.paragraph(element, m)
	case "tbl":
		return w.wordTable(element, tableRows{}, m)
	case "sdt":
		return w.blocks(element.child("sdtContent"), withPrompt(m, element))
	case "customXml":
		return w.blocks(element, m)
	case "ins", "moveTo", "del", "moveFrom":
		return w.blocks(element, withChange(m, element))
	case "r", "oMath", "oMathPara":
		return w.paragraph(&node{children: []*node{element}}, m)
	case "altChunk": // another file, which Word imports when it opens this one
		return blockOf(w.omit(embeddedObject))
	case "sectPr":
		w.endSection(element)
		return nil
	case "tcPr", "customXmlPr":
		return nil
	}
	return blockOf(w.other(element))
}

// withChange adds the mark for a tracked change, such as <w:ins w:author="Ann">.
func withChange(m marks, change *node) marks {
	author := by(change.attr("author"))
	switch change.name {
	case "ins", "cellIns":
		return m.with(insertionLayer, mark{"[inserted" + author + ": ", "]"})
	case "moveTo":
		return m.with(insertionLayer, mark{"[moved here" + author + ": ", "]"})
	case "del", "cellDel":
		return m.with(deletionLayer, mark{"[deleted" + author + ": ", "]"})
	case "moveFrom":
		return m.with(deletionLayer, mark{"[moved away" + author + ": ", "]"})
	}
	return m
}

// withPrompt adds a mark if a form's control still shows its prompt, such as "Choose an item".
func withPrompt(m marks, control *node) marks {
	if control.child("sdtPr", "showingPlcHdr").isOn() {
		return m.with(visibilityLayer, promptMark)
	}
	return m
}

// paragraph returns the block for a paragraph, followed by those for its text boxes and charts.
func (w *wordReader) paragraph(element *node, m marks) []block {
	properties := element.child("pPr")
	style := w.styles.paragraph(properties.child("pStyle").val())
	own := paragraphFormat(properties).over(style)
	dropCap := w.dropCap
	w.dropCap = ""
	p := &wordParagraph{wordReader: w, line: w.newLine(), style: style, isDropCap: own.isDropCap()}
	p.inlines(element, m)
	if !p.isDropCap {
		w.quote(" ", marks{})
	}
	w.endSection(properties.child("sectPr"))
	line := p.line.finish()
	text := strings.TrimSpace(line)
	w.dropCap = "" // a text box within the paragraph may have ended with one
	if p.isDropCap && text != "" && len(p.attached) == 0 {
		w.dropCap = line
	}

	level := w.lists.levelOf(own)
	label := ""
	isDeleted := properties.child("rPr", "del") != nil || properties.child("rPr", "moveFrom") != nil
	if !isDeleted { // a deleted paragraph takes no number
		label = w.nextLabel(own.list, level)
	}
	isNumbered := label != "" && !strings.HasPrefix(label, bullet)
	// Word inserts empty hidden paragraphs to advance the numbers of a list.
	isHidden := isTrue(runFormat(properties.child("rPr")).over(style).hidden)
	var blocks []block
	switch {
	case text == "" && (!isNumbered || isHidden):
	case dropCap != "" && label == "":
		blocks = []block{afterDropCap(dropCap, line)}
	case own.headingLevel() > 0 && w.tableDepth == 0:
		if isNumbered {
			text = label + " " + text
		}
		blocks = []block{heading(own.headingLevel(), text)}
	case label != "":
		blocks = []block{item(own.depth(level), w.hold(label), text)}
	case w.tableDepth > 0:
		blocks = blockOf(text)
	default:
		blocks = paragraph(text)
	}
	return append(blocks, p.attached...)
}

// afterDropCap returns the block for the rest of a paragraph. Its drop cap may be a whole word, such as "A".
func afterDropCap(dropCap, rest string) block {
	text := strings.TrimSpace(rest)
	if strings.HasSuffix(dropCap, " ") || strings.HasPrefix(rest, " ") {
		text = " " + text
	}
	return block{text: paragraph(text)[0].text, continues: true}
}

// addRows converts the children of a table.
func (w *wordReader) addRows(table *tableRows, element *node, m marks) {
	w.tableDepth++
	for _, child := range withoutControls(element) {
		switch child.name {
		case "tr":
			cells, unknownInRow := w.row(child, m)
			w.charge(&w.usage.unwritten, (len(cells)+1)*cellBytes)
			table.rows = append(table.rows, cells)
			table.unknown = append(table.unknown, unknownInRow...)
		case "tblPr", "tblGrid":
		default:
			table.unknown = append(table.unknown, blockOf(w.other(child))...)
		}
	}
	w.tableDepth--
	w.dropCap = ""
}

// wordTable converts a table. table has those of its rows that have been converted already.
func (w *wordReader) wordTable(element *node, table tableRows, m marks) []block {
	w.addRows(&table, element, m)
	var title []block
	properties := element.child("tblPr")
	if description := oneLine(properties.child("tblCaption").val() + " " + properties.child("tblDescription").val()); description != "" {
		title = blockOf(note("table", description))
	}
	if w.tableDepth > 0 {
		return slices.Concat(title, w.nestedTable(w.alignCells(table.rows)), table.unknown)
	}
	return slices.Concat(title, w.table(w.alignCells(table.rows)), table.unknown)
}

// row returns the cells of a row, and placeholders for any other content.
func (w *wordReader) row(element *node, m marks) (cells []tableCell, unknown []block) {
	const maxSpan = 1 << 10
	properties := element.child("trPr")
	for _, property := range properties.elements() {
		m = withChange(m, property)
	}
	if properties.child("hidden").isOn() {
		m = m.with(visibilityLayer, hiddenMark)
	}
	column := integer(properties.child("gridBefore").val(), 0, maxSpan)
	for _, child := range withoutControls(element) {
		switch child.name {
		case "tc":
			span := integer(child.child("tcPr", "gridSpan").val(), 1, maxSpan)
			cells = append(cells, tableCell{column: column, span: span, text: w.cell(child, m)})
			column += span
		case "trPr", "tblPrEx":
		default:
			unknown = append(unknown, blockOf(w.other(child))...)
		}
	}
	return cells, unknown
}

func (w *wordReader) cell(element *node, m marks) string {
	properties := element.child("tcPr")
	for _, property := range properties.elements() {
		m = withChange(m, property)
	}
	text := joinLines(w.blocks(element, m))
	continues := func(merge *node) bool { return merge != nil && cmp.Or(merge.val(), "continue") == "continue" }
	switch {
	case continues(properties.child("vMerge")):
		return strings.TrimSpace(mergedUp + " " + text)
	case continues(properties.child("hMerge")):
		return strings.TrimSpace(mergedLeft + " " + text)
	}
	return text
}

// withoutControls returns the children of a table or row. A form may wrap rows and cells in its controls, which are
// replaced with their content.
func withoutControls(parent *node) []*node {
	var children []*node
	for _, child := range parent.elements() {
		switch child.name {
		case "sdt":
			children = append(children, withoutControls(child.child("sdtContent"))...)
		case "customXml":
			children = append(children, withoutControls(child)...)
		case "customXmlPr":
		default:
			children = append(children, child)
		}
	}
	return children
}
