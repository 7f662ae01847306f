package office

import (
	"cmp"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/truncate"
)

// connector converts a shape without text that is a line. The lines of a flow chart are part of its meaning, so one that
// is attached to two shapes with text is described by those. It returns nothing for any other line without an arrowhead.
func (d *drawingReader) connector(element *node, info shapeInfo) []block {
	ends := cmp.Or(element.child("nvCxnSpPr", "cNvCxnSpPr"), element.child("cNvCnPr"))
	from := d.label(ends.child("stCxn").attr("id"))
	to := d.label(ends.child("endCxn").attr("id"))
	hasArrowhead := func(end string) bool { return cmp.Or(element.child("spPr", "ln", end).attr("type"), "none") != "none" }
	pointsBack := hasArrowhead("headEnd")
	pointsForward := hasArrowhead("tailEnd")
	if from == "" || to == "" {
		if pointsBack || pointsForward {
			return d.placeholder(looseArrow, info)
		}
		return nil
	}
	direction := "—"
	switch {
	case pointsBack && pointsForward:
		direction = "↔"
	case pointsBack:
		direction = "←"
	case pointsForward:
		direction = "→"
	}
	return blockOf(d.hold(note("line", from, direction, to, info.description)))
}

// label returns the start of the text of the shape with the given ID, in quotes, or "".
func (d *drawingReader) label(id string) string {
	const maxLabel = 60
	if id == "" {
		return ""
	}
	if d.labels == nil {
		d.labels = map[string]string{}
		for _, shape := range d.root.descendants("sp", "wsp") {
			var text strings.Builder
			for _, paragraph := range shape.descendants("p") {
				// The search does not enter an element that it finds, so it skips text that was deleted or moved away.
				for _, piece := range paragraph.descendants("t", "del", "moveFrom") {
					if piece.name == "t" {
						text.Write(piece.data)
					}
				}
				text.WriteByte(' ')
			}
			if label := truncate.Marked(oneLine(text.String()), maxLabel); label != "" {
				general, _ := ownProperties(shape)
				d.labels[general.attr("id")] = `"` + label + `"`
			}
		}
	}
	return d.labels[id]
}
