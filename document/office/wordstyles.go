package office

import (
	"cmp"
	"strconv"

	"github.com/psych-systems/psych-go/internal/base/lazyregexp"
	"github.com/psych-systems/psych-go/internal/base/truncate"
)

// wordFormat holds the properties of a style, a paragraph or a run that affect the meaning of text. Each has its value
// from the file, and is empty if it is inherited.
type wordFormat struct {
	// outline is "0" for a heading of the first level, and "9" for body text.
	outline string
	// list is the ID of a paragraph's list, and listLevel its level there.
	list, listLevel string
	// listStyle is the ID of the style that names the list.
	listStyle string
	// dropCap is "drop" or "margin" for a paragraph that holds only the enlarged first letter of the next one.
	dropCap string
	// styleDepth is "2" for the style "List Bullet 2", which is indented although it has a list of its own.
	styleDepth string

	hidden, struck, doubleStruck string
	// alignment is "superscript", "subscript" or "baseline", and raised an offset in half points.
	alignment, raised string
	font              string
}

// over returns f with the properties that it inherits from base.
func (f wordFormat) over(base wordFormat) wordFormat {
	return wordFormat{
		outline:      cmp.Or(f.outline, base.outline),
		list:         cmp.Or(f.list, base.list),
		listLevel:    cmp.Or(f.listLevel, base.listLevel),
		listStyle:    cmp.Or(f.listStyle, base.listStyle),
		dropCap:      cmp.Or(f.dropCap, base.dropCap),
		styleDepth:   cmp.Or(f.styleDepth, base.styleDepth),
		hidden:       cmp.Or(f.hidden, base.hidden),
		struck:       cmp.Or(f.struck, base.struck),
		doubleStruck: cmp.Or(f.doubleStruck, base.doubleStruck),
		alignment:    cmp.Or(f.alignment, base.alignment),
		raised:       cmp.Or(f.raised, base.raised),
		font:         cmp.Or(f.font, base.font),
	}
}

func paragraphFormat(properties *node) wordFormat {
	return wordFormat{
		outline:   properties.child("outlineLvl").setting(),
		list:      properties.child("numPr", "numId").setting(),
		listLevel: properties.child("numPr", "ilvl").setting(),
		dropCap:   properties.child("framePr").attr("dropCap"),
	}
}

func runFormat(properties *node) wordFormat {
	toggle := func(name string) string {
		if property := properties.child(name); property != nil {
			return strconv.FormatBool(property.isOn())
		}
		return ""
	}
	fonts := properties.child("rFonts")
	return wordFormat{
		hidden:       toggle("vanish"),
		struck:       toggle("strike"),
		doubleStruck: toggle("dstrike"),
		alignment:    properties.child("vertAlign").setting(),
		raised:       properties.child("position").setting(),
		font:         cmp.Or(fonts.attr("asciiTheme"), fonts.attr("ascii")),
	}
}

// headingLevel returns the level of a heading from 1, or 0 for other paragraphs.
func (f wordFormat) headingLevel() int {
	const bodyText = 9
	level := integer(f.outline, 0, bodyText)
	if f.outline == "" || level == bodyText {
		return 0
	}
	return level + 1
}

func (f wordFormat) isDropCap() bool { return f.dropCap == "drop" || f.dropCap == "margin" }

// depth returns how deeply an item at the given level of its list is nested.
func (f wordFormat) depth(level int) int { return max(level, integer(f.styleDepth, 1, listLevels)-1) }

// addTo adds the marks for text in this format.
func (f wordFormat) addTo(m marks) marks {
	// Text that is moved by two points or more looks like an exponent or an index.
	const scriptOffset = 4
	if isTrue(f.hidden) {
		m = m.with(visibilityLayer, hiddenMark)
	}
	if isTrue(f.struck) || isTrue(f.doubleStruck) {
		m = m.with(strikeLayer, struckMark)
	}
	switch integer(f.raised, -scriptOffset, scriptOffset) {
	case scriptOffset:
		m = m.with(scriptLayer, superscriptMark)
	case -scriptOffset:
		m = m.with(scriptLayer, subscriptMark)
	}
	return m.with(scriptLayer, scriptMark(f.alignment))
}

// wordStyles holds the styles of a Word file by ID.
type wordStyles struct {
	styles map[string]wordStyle
	// normal is the ID of the style for paragraphs that name none.
	normal string
}

type wordStyle struct {
	basedOn string
	format  wordFormat
}

func readWordStyles(main *part) wordStyles {
	s := wordStyles{styles: map[string]wordStyle{}}
	main.visitLinked("styles", func(styles *part, root *node) {
		styles.reader.retain(styles.size())
		for _, element := range root.all("style") {
			id := element.attr("styleId")
			format := paragraphFormat(element.child("pPr")).over(runFormat(element.child("rPr")))
			if element.attr("type") != "character" {
				format = format.over(impliedFormat(cmp.Or(element.child("name").setting(), id)))
			}
			if format.list != "" {
				format.listStyle = truncate.Bytes(id, maxSetting)
			}
			styles.reader.retain(mapEntryBytes)
			s.styles[id] = wordStyle{basedOn: element.child("basedOn").setting(), format: format}
			if element.attr("type") == "paragraph" && isTrue(element.attr("default")) {
				s.normal = truncate.Bytes(id, maxSetting)
			}
		}
	})
	return s
}

// A built-in style has an ID in the user's language, such as "berschrift1", but its stored name is always English.
var (
	headingName = lazyregexp.New(`(?i)^(?:title|heading ?([1-9]))$`)
	listName    = lazyregexp.New(`(?i)^list ?(?:bullet|number) ?([2-5])$`)
)

// impliedFormat returns the properties that a built-in style has because of its name.
func impliedFormat(name string) wordFormat {
	if match := headingName.FindStringSubmatch(name); match != nil {
		return wordFormat{outline: strconv.Itoa(integer(match[1], 1, 9) - 1)}
	}
	if match := listName.FindStringSubmatch(name); match != nil {
		return wordFormat{styleDepth: match[1]}
	}
	return wordFormat{}
}

// byID returns the format of a style, including what it inherits.
func (s wordStyles) byID(id string) wordFormat {
	const maxAncestors = 16 // styles may be based on each other in a cycle
	var format wordFormat
	for i := 0; id != "" && i < maxAncestors; i++ {
		format = format.over(s.styles[id].format)
		id = s.styles[id].basedOn
	}
	return format
}

// paragraph returns the format of a paragraph's style. Word knows its built-in styles even if the file does not define them.
func (s wordStyles) paragraph(id string) wordFormat {
	if _, isDefined := s.styles[id]; id != "" && !isDefined {
		return impliedFormat(id)
	}
	return s.byID(cmp.Or(id, s.normal))
}
