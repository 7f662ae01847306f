package office

import (
	"cmp"
	"strconv"
	"strings"
	"unicode/utf8"
)

// wordParagraph converts the content of one paragraph.
type wordParagraph struct {
	*wordReader
	line  *line
	style wordFormat
	// isDropCap means that the text is lowered to span several lines, and not to be an index.
	isDropCap bool
	// attached holds the text boxes and charts of the paragraph. They follow it, so that they do not split a sentence.
	attached []block
}

func (p *wordParagraph) inlines(parent *node, m marks) {
	for _, element := range parent.elements() {
		p.inline(element, m)
	}
}

func (p *wordParagraph) inline(element *node, m marks) {
	switch element.name {
	case "r":
		p.run(element, m)
	case "hyperlink":
		url := p.part.url(element.attr("r:id"))
		p.inlines(element, m.with(linkLayer, p.link(url, element.attr("anchor"))))
	case "ins", "moveTo", "del", "moveFrom":
		p.inlines(element, withChange(m, element))
	case "smartTag", "customXml", "dir", "bdo", "oMathPara":
		p.inlines(element, m)
	case "sdt":
		p.control(element, m)
	case "fldSimple":
		p.simpleField(element, m)
	case "oMath":
		p.line.add(p.equation(element), m)
	case "subDoc":
		p.line.add(p.omit(embeddedObject, p.part.url(element.attr("r:id"))), m)
	case "pPr", "smartTagPr", "customXmlPr", "oMathParaPr", "fldData":
	default:
		p.line.add(p.other(element), m)
	}
}

// link returns the mark for a link to a URL and a place within its page. A link within the document has no URL, and
// gets no mark.
func (w *wordReader) link(url, anchor string) mark {
	if url != "" && anchor != "" {
		url += "#" + anchor
	}
	return linkMark(w.hold(url))
}

// control converts a content control, which is one kind of form field. Its content is what Word displays.
func (p *wordParagraph) control(element *node, m marks) {
	properties := element.child("sdtPr")
	content := element.child("sdtContent")
	box := properties.child("checkbox")
	list := cmp.Or(properties.child("dropDownList"), properties.child("comboBox"))
	switch {
	case box != nil && utf8.RuneCountInString(content.words()) <= 1: // the box may be a character of any font
		p.line.add(checkBox(box.child("checked").isOn()), m)
	case list != nil && content.words() == "":
		selected := list.attr("lastValue")
		for _, option := range list.all("listItem") {
			if option.attr("value") == list.attr("lastValue") {
				selected = cmp.Or(option.attr("displayText"), selected)
			}
		}
		p.line.add(note("drop-down", selected), m)
	default:
		p.inlines(content, withPrompt(m, element))
	}
}

// run converts a run, which is a piece of text with one format.
func (p *wordParagraph) run(run *node, m marks) {
	properties := run.child("rPr")
	format := runFormat(properties).over(p.styles.byID(properties.child("rStyle").val())).over(p.style)
	if p.isDropCap {
		format.raised = ""
	}
	m = format.addTo(m)
	// The reference to a note is usually raised, but it is no exponent.
	unraised := m
	unraised[scriptLayer] = mark{}
	for _, element := range run.children {
		switch element.name {
		case "t", "delText":
			p.addText(element.text(), format.font, m)
		case "sym":
			p.addText(symbolOf(element), element.attr("font"), m)
		case "tab", "ptab":
			p.addText("\t", "", m)
		case "br", "cr":
			p.addText("\n", "", m)
		case "noBreakHyphen":
			p.addText("-", "", m)
		case "ruby":
			p.inlines(element.child("rubyBase"), m)
			p.line.add("(", m)
			p.inlines(element.child("rt"), m)
			p.line.add(")", m)
		case "fldChar":
			p.fieldCharacter(element, m)
		case "instrText", "delInstrText":
			p.addFieldCode(element.text(), m)
		case "footnoteReference", "endnoteReference":
			kind := strings.TrimSuffix(element.name, "Reference")
			p.line.add(p.noteLabel(kind, element.attr("id"), isTrue(element.attr("customMarkFollows"))), unraised)
		case "commentReference":
			p.line.add(note("comment "+p.comment(element.attr("id")).label), unraised)
		case "drawing", "pict", "object", "contentPart":
			p.drawing(element, unraised)
		case "pgNum":
			p.line.add(note("page number"), m)
		case "rPr", "softHyphen", "footnoteRef", "endnoteRef", "annotationRef", "separator", "continuationSeparator":
		default:
			p.line.add(p.other(element), m)
		}
	}
}

func (p *wordParagraph) addText(text, font string, m marks) {
	for _, open := range p.fields {
		open.hasResult = true
		m = m.with(linkLayer, open.codeFor(m).link)
	}
	text = p.decodeSymbols(text, font)
	p.quote(text, m)
	p.line.addText(text, "", m)
}

// symbolOf returns the character of a <w:sym> element, which is yet to be decoded for its font.
func symbolOf(element *node) string {
	code, err := strconv.ParseUint(element.attr("char"), 16, 16)
	if err != nil {
		return string(rune(symbolArea + 0xFF)) // no font has this one, so it becomes a placeholder
	}
	return string(rune(code))
}

// drawing puts the placeholder of an inline picture into the line, and attaches anything else to the paragraph.
func (p *wordParagraph) drawing(element *node, m marks) {
	for _, open := range p.fields {
		open.hasResult = true
	}
	d := &drawingReader{reader: p.reader, part: p.part, root: element}
	d.wordBlocks = func(content *node) []block { return p.blocks(content, marks{}) }
	outer := p.notes.boxMarks
	p.notes.boxMarks = m.over(outer)
	blocks := d.shape(element, shapeInfo{})
	p.notes.boxMarks = outer
	text := joinBlocks(blocks)
	floats := element.child("anchor") != nil // its place in the text is arbitrary, and may be within a word
	if !floats && !strings.Contains(text, "\n") {
		p.line.add(text, m)
		return
	}
	p.attached = append(p.attached, blockOf(p.marked(text, m))...)
}
