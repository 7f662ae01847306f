package office

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"
	"unicode/utf16"

	"github.com/psych-systems/psych-go/internal/base/lazyregexp"
)

// workbookReader holds what the sheets of an Excel file share.
type workbookReader struct {
	*reader
	main *part
	// richErrors holds the errors to which cells refer with the attribute "vm". It is nil until a cell has that.
	richErrors map[int]string
	// strings holds the texts to which cells refer by index.
	strings []richText
	// styles holds the styles to which cells refer by index.
	styles []cellStyle
	// authors holds the names of the authors of threaded comments by ID.
	authors map[string]string
	// uses1904 means that dates count from 1904 instead of 1900.
	uses1904 bool
	// isUncalculated means that the program which wrote the file did not calculate its formulas.
	isUncalculated bool
}

// workbook writes each sheet of an Excel file.
func (r *reader) workbook(main *part) {
	root := main.require()
	b := &workbookReader{
		reader:         r,
		main:           main,
		authors:        readAuthors(main, "person"),
		uses1904:       isTrue(root.child("workbookPr").attr("date1904")),
		isUncalculated: isTrue(root.child("calcPr").attr("fullCalcOnLoad")),
	}
	// Some programs always link these two parts, but omit one that would be empty.
	if styles := main.linked("styles"); styles.exists() {
		b.readStyles(styles)
	}
	if shared := main.linked("sharedStrings"); shared.exists() {
		shared.stream("sst", b.addString)
	}
	for _, element := range root.child("sheets").all("sheet") {
		title := fmt.Sprintf("sheet %.100q", unescape(element.attr("name")))
		if cmp.Or(element.attr("state"), "visible") != "visible" {
			title = "hidden " + title
		}
		r.write(block{text: note(title)})
		id := element.attr("r:id")
		switch source := main.follow(id); {
		case source.exists():
			b.sheet(source)
		case id != "": // the entry for a module of macros has no ID
			r.write(blockOf(r.omit(damagedPart))...)
		}
	}
	for _, name := range root.child("definedNames").all("definedName") {
		isInternal := isTrue(name.attr("hidden")) || strings.HasPrefix(name.attr("name"), "_xlnm.") // such as the print area
		if !isInternal {
			r.omit(namedRange)
		}
	}
	r.countMacros(main)
}

func (b *workbookReader) addString(element *node) {
	const entryBytes = 64
	if element.name != "extLst" {
		b.retain(entryBytes)
		b.strings = append(b.strings, b.richText(element))
	}
}

// cellStyle holds the properties of a cell that affect its meaning.
type cellStyle struct {
	format *numberFormat
	font   cellFont
}

type cellFont struct {
	name     string
	isStruck bool
	// alignment is "superscript", "subscript" or any other value for ordinary text.
	alignment string
}

// readFont reads a font of the styles, or the properties of a run within a cell's text.
func readFont(element *node) cellFont {
	return cellFont{
		name:      cmp.Or(element.child("name"), element.child("rFont")).val(),
		isStruck:  element.child("strike").isOn(),
		alignment: element.child("vertAlign").val(),
	}
}

func (f cellFont) marks() marks {
	m := marks{}.with(scriptLayer, scriptMark(f.alignment))
	if f.isStruck {
		m = m.with(strikeLayer, struckMark)
	}
	return m
}

// readStyles reads the styles of cells. Without them, a date would read as a number, so a damaged part fails the file.
func (b *workbookReader) readStyles(source *part) {
	const styleBytes = 128
	defer b.releaseNodes(b.usage.nodes)
	root := source.require()
	formats := map[string]*numberFormat{}
	for _, element := range root.child("numFmts").all("numFmt") {
		b.retain(mapEntryBytes + maxSections*sectionBytes + 2*len(element.attr("formatCode")))
		if b.err != nil {
			return
		}
		formats[element.attr("numFmtId")] = parseNumberFormat(element.attr("formatCode"))
	}
	var fonts []cellFont
	for _, element := range root.child("fonts").all("font") {
		fonts = append(fonts, readFont(element))
	}
	for _, element := range root.child("cellXfs").all("xf") {
		id := element.attr("numFmtId")
		style := cellStyle{format: cmp.Or(formats[id], builtInFormat(integer(id, 0, math.MaxInt32)))}
		if i := integer(element.attr("fontId"), 0, len(fonts)); i < len(fonts) {
			style.font = fonts[i]
		}
		b.retain(styleBytes)
		b.styles = append(b.styles, style)
	}
}

func (b *workbookReader) style(index string) cellStyle {
	if i := integer(index, 0, len(b.styles)); i < len(b.styles) {
		return b.styles[i]
	}
	return cellStyle{format: generalFormat}
}

// richText is the text of a cell or a comment, in runs.
type richText []textRun

type textRun struct {
	text string
	// font is nil if the run has the font of its cell.
	font *cellFont
}

func (b *workbookReader) richText(element *node) richText {
	const runBytes = 128
	var runs richText
	for _, child := range element.elements() {
		var run textRun
		switch child.name {
		case "t":
			run.text = unescape(child.text())
		case "r":
			run.text = unescape(child.child("t").text())
			if properties := child.child("rPr"); properties != nil {
				run.font = new(readFont(properties))
			}
		case "rPh": // Excel records the keys with which a Japanese word was typed, and normally hides them
			b.omit(phoneticGuide)
			continue
		case "phoneticPr", "extLst":
			continue
		default:
			run = textRun{text: b.unknown(child), font: &cellFont{}}
		}
		b.retain(runBytes + len(run.text))
		if run.text != "" {
			runs = append(runs, run)
		}
	}
	return runs
}

// render returns the text with its marks. font is that of its cell.
func (b *workbookReader) render(text richText, font cellFont) string {
	l := b.newLine()
	for _, run := range text {
		own := cmp.Or(run.font, &font)
		l.addText(run.text, own.name, own.marks())
	}
	return l.finish()
}

var escapedCharacters = lazyregexp.New(`(?:_x[0-9A-Fa-f]{4}_)+`)

// unescape decodes the characters that XML cannot hold, which are stored as in "_x000D_".
func unescape(text string) string {
	if !strings.Contains(text, "_x") {
		return text
	}
	return escapedCharacters.ReplaceAllStringFunc(text, func(escapes string) string {
		var units []uint16
		for digits := range strings.FieldsFuncSeq(escapes, func(c rune) bool { return c == '_' || c == 'x' }) {
			unit, _ := strconv.ParseUint(digits, 16, 16)
			switch {
			case unit == '\r': // the first half of a line break
			case unit < ' ' && unit != '\t':
				units = append(units, '\n')
			default:
				units = append(units, uint16(unit))
			}
		}
		return string(utf16.Decode(units))
	})
}
