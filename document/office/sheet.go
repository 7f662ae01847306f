package office

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/lazyregexp"
)

const (
	maxRows    = 1 << 20
	maxColumns = 1 << 14
	// cellBytes is the memory for a cell in a growing list, apart from its text.
	cellBytes = 96
)

// address is the position of a cell. Both numbers count from 1.
type address struct{ row, column int }

// parseAddress parses a reference such as "B7", or the first cell of a range such as "B7:C9".
func parseAddress(reference string) (address, bool) {
	first, _, _ := strings.Cut(reference, ":")
	digits := strings.TrimLeft(first, "ABCDEFGHIJKLMNOPQRSTUVWXYZ")
	letters := first[:len(first)-len(digits)]
	row, err := strconv.Atoi(digits)
	if err != nil || row < 1 || row > maxRows || letters == "" || len(letters) > len("XFD") {
		return address{}, false
	}
	column := 0
	for _, letter := range letters {
		column = column*26 + int(letter-'A') + 1
	}
	return address{row, column}, true
}

func (a address) String() string { return columnName(a.column) + strconv.Itoa(a.row) }

func (a address) compare(b address) int {
	return cmp.Or(cmp.Compare(a.row, b.row), cmp.Compare(a.column, b.column))
}

func columnName(column int) string {
	name := ""
	for ; column > 0; column = (column - 1) / 26 {
		name = string(rune('A'+(column-1)%26)) + name
	}
	return name
}

// cell is a cell that has text.
type cell struct {
	address
	text        string
	inHiddenRow bool
	scale       scale
}

// sheetReader converts one sheet. Links and merged ranges are stored after the cells, so it collects the cells first.
type sheetReader struct {
	*workbookReader
	part  *part
	cells []cell
	// textBytes is the total length of the cells' texts.
	textBytes int
	// row is the number of the latest row.
	row int
	// sharedFormulas holds the cell that has the text of each shared formula, by the formula's index.
	sharedFormulas map[string]address
	// arrays holds, for each column, the latest array formula that covers it and has no stored result.
	arrays []arrayFormula
	// after holds what is written after the cells, such as charts.
	after []block
}

func (b *workbookReader) sheet(source *part) {
	defer b.releaseNodes(b.usage.nodes)
	s := &sheetReader{workbookReader: b, part: source, sharedFormulas: map[string]address{}}
	root := source.stream("sheetData", s.readRow)
	slices.SortStableFunc(s.cells, func(a, b cell) int { return a.compare(b.address) })
	for _, element := range root.elements() {
		s.readElement(element)
	}
	s.writeHiddenColumns(root.child("cols"))
	s.writeScales()
	s.writeCells()
	b.write(s.after...)
	s.writeComments()
}

func (s *sheetReader) readRow(row *node) {
	if row.name != "row" {
		s.after = append(s.after, blockOf(s.unknown(row))...)
		return
	}
	s.row = cmp.Or(integer(row.attr("r"), 0, maxRows), s.row+1)
	isHidden := isTrue(row.attr("hidden")) || row.attr("ht") == "0"
	at := address{row: s.row}
	for _, element := range row.children {
		if element.name != "c" {
			if element.name != "extLst" {
				s.after = append(s.after, blockOf(s.unknown(element))...)
			}
			continue
		}
		at.column++ // a cell without a reference follows the previous one
		if own, ok := parseAddress(element.attr("r")); ok {
			at = own
		}
		if s.textBytes > maxText { // writing the earlier cells will fill the text
			return
		}
		if text := s.cellText(element, at); text != "" {
			s.charge(&s.usage.unwritten, cellBytes)
			s.textBytes += len(text)
			s.cells = append(s.cells, cell{at, text, isHidden, s.cellScale(element)})
		}
	}
}

func (s *sheetReader) cellScale(element *node) scale {
	if cmp.Or(element.attr("t"), "n") != "n" {
		return anyScale
	}
	return s.style(element.attr("s")).format.scaleOf(element.child("v").text())
}

// linkFormula matches a formula that makes its cell a link to a fixed URL.
var linkFormula = lazyregexp.New(`(?i)^HYPERLINK\("([^"]+)"\s*,`)

func (s *sheetReader) cellText(element *node, at address) string {
	text := s.cellValue(element, at)
	if link := linkFormula.FindStringSubmatch(element.child("f").text()); link != nil && !strings.Contains(text, link[1]) {
		text = s.marked(text, marks{}.with(linkLayer, linkMark(link[1])))
	}
	for _, child := range element.children {
		if !slices.Contains([]string{"v", "f", "is", "extLst"}, child.name) {
			text += s.unknown(child)
		}
	}
	return text
}

func (s *sheetReader) cellValue(element *node, at address) string {
	style := s.style(element.attr("s"))
	kind := element.attr("t")
	value := element.child("v").text()
	if formula := s.formulaWithoutResult(element, at); formula != "" {
		return s.hold(formula)
	}
	switch {
	case kind == "inlineStr" && element.child("is") != nil:
		return s.textValue(s.richText(element.child("is")), style)
	case value == "":
		return ""
	case kind == "s":
		index, err := strconv.Atoi(strings.TrimSpace(value))
		if err != nil || index < 0 || index >= len(s.strings) {
			return s.omit(damagedPart)
		}
		return s.textValue(s.strings[index], style)
	case kind == "str", kind == "inlineStr":
		return s.textValue(richText{{text: unescape(value)}}, style)
	case kind == "e" && value == "#VALUE!" && element.attr("vm") != "":
		value = s.richError(element.attr("vm"))
		if value == "" {
			return s.omit(embeddedObject)
		}
	case kind == "b":
		value = strings.ToUpper(strconv.FormatBool(isTrue(value)))
	case kind == "", kind == "n":
		value = style.format.storedNumber(value, s.uses1904)
	}
	s.hasText = true
	return s.marked(value, style.font.marks())
}

func (s *sheetReader) textValue(text richText, style cellStyle) string {
	rendered := s.render(text, style.font)
	if rendered == "" {
		return ""
	}
	return style.format.text(rendered)
}

// readElement handles a child of the sheet's root element.
func (s *sheetReader) readElement(element *node) {
	switch element.name {
	case "mergeCells":
		for _, merged := range element.all("mergeCell") {
			if first := s.find(merged.attr("ref")); first != nil {
				first.text = s.hold(first.text + " " + note("merged "+merged.attr("ref")))
			}
		}
	case "hyperlinks":
		for _, link := range element.all("hyperlink") {
			s.addLink(link)
		}
	case "drawing":
		s.readDrawing(s.part.follow(element.attr("r:id")))
	case "legacyDrawing":
		s.readControls(s.part.follow(element.attr("r:id")))
	case "headerFooter":
		s.readMargins(element)
	case "oleObjects":
		for _, object := range element.all("oleObject") {
			s.after = append(s.after, blockOf(s.omit(embeddedObject, object.attr("progId")))...)
		}
	case "picture", "legacyDrawingHF", "drawingHF": // in the background, a header or a footer
		s.after = append(s.after, blockOf(s.omit(picture))...)
	case "extLst":
		for range element.descendants("sparkline") {
			s.omit(sparkline)
		}
	case "conditionalFormatting":
		s.omit(formatRule)
	case "sheetData", "cols", "controls": // read elsewhere
	case "sheetPr", "dimension", "sheetViews", "customSheetViews", "sheetFormatPr", "sheetCalcPr", "phoneticPr",
		"sheetProtection", "protectedRanges", "autoFilter", "sortState", "dataConsolidate",
		"dataValidations", "printOptions", "pageMargins", "pageSetup", "rowBreaks", "colBreaks", "customProperties",
		"cellWatches", "ignoredErrors", "smartTags", "webPublishItems", "tableParts": // settings for viewing and editing
	default:
		s.after = append(s.after, blockOf(s.unknown(element))...)
	}
}

// find returns the first cell of a range, or nil if that is empty.
func (s *sheetReader) find(reference string) *cell {
	at, _ := parseAddress(reference)
	i, found := slices.BinarySearchFunc(s.cells, at, cell.compare)
	if !found {
		return nil
	}
	return &s.cells[i]
}

func (s *sheetReader) addLink(link *node) {
	url := s.hold(s.part.url(link.attr("r:id")))
	if location := link.attr("location"); location != "" {
		url += "#" + location
	}
	switch first := s.find(link.attr("ref")); {
	case url == "":
	case first == nil:
		s.after = append(s.after, block{text: note("link at "+link.attr("ref"), url)})
	case first.text != url:
		first.text = s.marked(first.text, marks{}.with(linkLayer, linkMark(url)))
	}
}

// marginCodes matches the codes in a header or footer: a font, a colour, a size, or a letter such as L for the left part.
var marginCodes = lazyregexp.New(`&(?:"[^"]*"|K[0-9A-Fa-f+-]{6}|\d+|.)`)

// readMargins reads the headers and footers of a sheet's printed pages.
func (s *sheetReader) readMargins(element *node) {
	replacements := map[string]string{
		"&&": "&", "&L": " ", "&C": " ", "&R": " ",
		"&P": "[page]", "&N": "[pages]", "&D": "[date]", "&T": "[time]", "&A": "[sheet]", "&F": "[file]",
	}
	for _, margin := range element.children {
		text := oneLine(marginCodes.ReplaceAllStringFunc(unescape(margin.text()), func(code string) string { return replacements[code] }))
		if text == "" {
			continue
		}
		kind := "header"
		if strings.HasSuffix(margin.name, "Footer") {
			kind = "footer"
		}
		isFirstOff := strings.HasPrefix(margin.name, "first") && !isTrue(element.attr("differentFirst"))
		isEvenOff := strings.HasPrefix(margin.name, "even") && !isTrue(element.attr("differentOddEven"))
		if isFirstOff || isEvenOff {
			kind = "hidden " + kind
		}
		s.after = append(s.after, block{text: s.hold(note(kind) + " " + text)})
	}
}
