package office

import (
	"slices"
	"strconv"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/lazyregexp"
)

// field is text that Word computes, such as a page number, a link or a form's check box. A file stores its code, as in
// `HYPERLINK "https://example.com"`, followed by its latest result, which is ordinary text.
type field struct {
	// Tracked changes can replace a part of the code, such as a link's URL. before is the code without those changes, and
	// after is the code with them.
	before, after fieldCode
	// isInserted means that the whole field is a tracked insertion.
	isInserted bool
	// form holds the state of a form field, as text.
	form string
	// codeIsComplete means that the result has started, and hasResult that it has any content.
	codeIsComplete, hasResult bool
}

// fieldCode is one version of a field's code.
type fieldCode struct {
	text []byte
	// hasWords means that text is more than white space.
	hasWords bool
	link     mark
}

func (c *fieldCode) add(text string) {
	c.text = append(c.text, text...)
	c.hasWords = c.hasWords || strings.TrimSpace(text) != ""
}

// codeFor returns the version of the code that applies to a result with the marks m.
func (f *field) codeFor(m marks) *fieldCode {
	if !f.after.hasWords || (m.has(deletionLayer) && f.before.hasWords) {
		return &f.before
	}
	return &f.after
}

// maxOpenFields limits the nesting of fields. Word's own limit is 20.
const maxOpenFields = 64

// fieldCharacter handles the start of a field, the end of its code, or the end of its result.
func (p *wordParagraph) fieldCharacter(element *node, m marks) {
	switch element.attr("fldCharType") {
	case "begin":
		p.startField(formState(element.child("ffData")), m)
	case "separate":
		p.startResult()
	case "end":
		p.endField(m)
	}
}

// simpleField converts a field that is stored as one element.
func (p *wordParagraph) simpleField(element *node, m marks) {
	p.startField("", m)
	p.addFieldCode(element.attr("instr"), m)
	p.startResult()
	p.inlines(element, m)
	p.endField(m)
}

func (p *wordParagraph) startField(form string, m marks) {
	if len(p.fields) == maxOpenFields { // the oldest field probably lacks its end
		p.fields = p.fields[1:]
	}
	p.fields = append(p.fields, &field{form: form, isInserted: m.has(insertionLayer)})
}

func (p *wordParagraph) addFieldCode(code string, m marks) {
	if len(p.fields) == 0 {
		return
	}
	current := p.fields[len(p.fields)-1]
	p.retain(2 * len(code))
	if current.isInserted || !m.has(insertionLayer) {
		current.before.add(code)
	}
	if !m.has(deletionLayer) {
		current.after.add(code)
	}
}

var (
	linkURL    = lazyregexp.New(`(?i)^\s*HYPERLINK\s+(?:\\[a-z]\s+"[^"]*"\s+|\\[hmn]\s+)*(?:"([^"]*)"|([^\s"\\]\S*))`)
	linkAnchor = lazyregexp.New(`\\l\s+"([^"]*)"`)
	symbolCode = lazyregexp.New(`(?i)^\s*SYMBOL\s+(\w+).*?\\f\s+"?([^"\\]+)`)
)

func (p *wordParagraph) startResult() {
	if len(p.fields) == 0 {
		return
	}
	current := p.fields[len(p.fields)-1]
	if current.codeIsComplete {
		return
	}
	current.codeIsComplete = true
	current.before.link = p.fieldLink(string(current.before.text))
	current.after.link = p.fieldLink(string(current.after.text))
}

// fieldLink returns the mark for the code of a HYPERLINK field, and the zero mark for any other.
func (p *wordParagraph) fieldLink(code string) mark {
	url := linkURL.FindStringSubmatch(code)
	if url == nil {
		return mark{}
	}
	anchor := ""
	if found := linkAnchor.FindStringSubmatch(code); found != nil {
		anchor = found[1]
	}
	return p.link(url[1]+url[2], anchor)
}

// endField shows a field that has no stored result.
func (p *wordParagraph) endField(m marks) {
	if len(p.fields) == 0 {
		return
	}
	current := p.fields[len(p.fields)-1]
	p.fields = p.fields[:len(p.fields)-1]
	if current.hasResult {
		return
	}
	code := oneLine(string(current.codeFor(m).text))
	if current.form != "" {
		p.line.add(current.form, m)
		return
	}
	if symbol := symbolCode.FindStringSubmatch(code); symbol != nil {
		if character, err := strconv.ParseUint(symbol[1], 0, 16); err == nil {
			p.addText(string(rune(character)), strings.TrimSpace(symbol[2]), m)
			return
		}
	}
	name, _, _ := strings.Cut(code, " ")
	isHidden := m[visibilityLayer] == hiddenMark || hidesResult(code)
	if strings.EqualFold(name, "SEQ") && isHidden { // it only advances or resets a counter
		return
	}
	switch strings.ToUpper(name) {
	case "", "XE", "TC", "TA", "RD", "SET", "ADVANCE", "PRIVATE", "ADDIN", "FORMTEXT": // these display nothing
	case "PAGE", "NUMPAGES", "SECTIONPAGES", "PAGEREF", "TOC", "HYPERLINK", "MACROBUTTON": // their results would add nothing
		p.line.add(note("field", code), m)
	case "INCLUDEPICTURE":
		p.attached = append(p.attached, blockOf(p.omit(picture, code))...)
	default:
		p.line.add(p.omit(emptyField, code), m)
	}
}

// hidesResult reports whether the code of a SEQ field has the switch \h. A format such as "\* ROMAN" overrides that.
func hidesResult(code string) bool {
	words := strings.Fields(strings.ToUpper(strings.ReplaceAll(code, `\`, ` \`)))
	for i, word := range words {
		if word == `\*` && i+1 < len(words) && words[i+1] != "MERGEFORMAT" {
			return false
		}
	}
	return slices.Contains(words, `\H`)
}

// formState returns the text for the check box or the drop-down of a form, or "" for other fields.
func formState(data *node) string {
	if box := data.child("checkBox"); box != nil {
		if state := box.child("checked"); state != nil {
			return checkBox(state.isOn())
		}
		return checkBox(box.child("default").isOn())
	}
	list := data.child("ddList")
	if list == nil {
		return ""
	}
	selection := list.child("result")
	if selection == nil {
		selection = list.child("default")
	}
	options := list.all("listEntry")
	if i := integer(selection.val(), 0, len(options)); i < len(options) {
		return note("drop-down", options[i].val())
	}
	return note("drop-down")
}
