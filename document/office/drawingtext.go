package office

import (
	"cmp"
	"strings"
)

// cellRole is the role of text that is not a block of its own, such as that of a cell or of a chart's title.
const cellRole = "cell"

// textBody converts the paragraphs of a shape that has the given role on its slide.
func (d *drawingReader) textBody(body *node, role string) []block {
	return d.styledText(body, role, bulletStyles{})
}

// styledText is like [drawingReader.textBody] for a shape that inherits bullets.
func (d *drawingReader) styledText(body *node, role string, inherited bulletStyles) []block {
	var blocks []block
	var counter shapeCounter
	styles := readBulletStyles(body.child("lstStyle")).over(inherited)
	for _, element := range body.elements() {
		if element.name != "p" {
			if element.name != "bodyPr" && element.name != "lstStyle" {
				blocks = append(blocks, blockOf(d.unknown(element))...)
			}
			continue
		}
		text := d.drawingLine(element)
		if text == "" {
			continue
		}
		properties := element.child("pPr")
		depth := integer(properties.attr("lvl"), 0, listLevels-1)
		style := cmp.Or(readBulletStyle(properties), styles[depth])
		number := counter.next(depth, style)
		hasDefaultBullet := !style.isSet && (role == "body" || role == "obj") && !d.isNotes
		switch {
		case style.scheme != "":
			blocks = append(blocks, item(depth, d.autoNumber(style.scheme, number), text))
		case role == "title", role == "ctrTitle":
			blocks = append(blocks, heading(1, text))
		case style.label != "", hasDefaultBullet, depth > 0:
			blocks = append(blocks, item(depth, cmp.Or(style.label, bullet), text))
		case role == cellRole:
			blocks = append(blocks, block{text: text})
		default:
			blocks = append(blocks, paragraph(text)...)
		}
	}
	return blocks
}

// plainText returns the paragraphs of a title or a label on one line.
func (d *drawingReader) plainText(body *node) string {
	return oneLine(joinLines(d.textBody(body, cellRole)))
}

// drawingLine returns the text of one paragraph.
func (d *drawingReader) drawingLine(paragraph *node) string {
	l := d.newLine()
	for _, element := range paragraph.children {
		switch element.name {
		case "r", "fld":
			d.drawingRun(l, element)
		case "br":
			l.add("\n", marks{})
		case "m":
			for _, equation := range element.descendants("oMath") {
				l.add(d.equation(equation), marks{})
			}
		case "pPr", "endParaRPr":
		default:
			l.add(d.unknown(element), marks{})
		}
	}
	return strings.TrimSpace(l.finish())
}

func (d *drawingReader) drawingRun(l *line, run *node) {
	properties := run.child("rPr")
	m := marks{}.with(linkLayer, linkMark(d.hold(d.part.url(properties.child("hlinkClick").attr("r:id")))))
	if cmp.Or(properties.attr("strike"), "noStrike") != "noStrike" {
		m = m.with(strikeLayer, struckMark)
	}
	switch integer(strings.TrimSuffix(properties.attr("baseline"), "%"), -1, 1) {
	case 1:
		m = m.with(scriptLayer, superscriptMark)
	case -1:
		m = m.with(scriptLayer, subscriptMark)
	}
	for _, element := range run.children {
		switch element.name {
		case "t":
			text := unescape(element.text())
			if font := properties.child("sym").attr("typeface"); font != "" {
				text = d.decodeSymbolArea(text, font)
			}
			l.addText(text, properties.child("latin").attr("typeface"), m)
		case "rPr", "pPr":
		default:
			l.add(d.unknown(element), m)
		}
	}
}
