package office

import (
	"fmt"
	"math"
)

// A slide stores its boxes in the order in which they were drawn. If that is not the order in which a person reads them,
// the text would pair a label with another label's value. No sorting is right for every design, so the boxes keep their
// order, and each gets its place.

const placesNote = "[the boxes are not in reading order, so each has its place on the slide: x from the left, y from the top]"

// span is a range on one axis, as fractions of the slide's width or height.
type span struct{ start, end float64 }

func (s span) containsMiddleOf(other span) bool {
	middle := (other.start + other.end) / 2
	return s.start <= middle && middle <= s.end
}

func (s span) String() string { return fmt.Sprintf("%.0f-%.0f%%", s.start*100, s.end*100) }

// axis converts the coordinates within a slide or a group.
type axis struct{ offset, scale float64 }

func (a axis) span(start, length float64) span {
	from := a.offset + start*a.scale
	to := from + length*a.scale
	return span{min(from, to), max(from, to)}
}

// inGroup returns the axis for the members of a group that fills outer. Their coordinates have the given range.
func (a axis) inGroup(outer span, start, length float64, isFlipped bool) axis {
	scale := (outer.end - outer.start) / max(length, 1)
	isWithinFlipped := a.scale < 0
	if isFlipped != isWithinFlipped {
		return axis{offset: outer.end + start*scale, scale: -scale}
	}
	return axis{offset: outer.start - start*scale, scale: scale}
}

func coordinate(element *node, name string) float64 {
	return float64(integer(element.attr(name), math.MinInt32, math.MaxInt32))
}

// box is a shape with text, a table or a chart.
type box struct {
	shape *node
	x, y  span
}

// precedes reports whether a person reads b before other: b lies wholly above it, or left of it in the same row.
func (b box) precedes(other box) bool {
	inSameRow := b.y.containsMiddleOf(other.y) || other.y.containsMiddleOf(b.y)
	return b.y.end <= other.y.start || (inSameRow && b.x.end <= other.x.start)
}

// boxes returns the visible boxes within a slide or a group whose places are known. It leaves out titles and footers,
// whose meaning does not depend on their order.
func (d *drawingReader) boxes(parent *node, x, y axis) []box {
	var found []box
	for _, shape := range parent.elements() {
		general, onSlide := ownProperties(shape)
		placeholder := onSlide.child("ph")
		style := shapeStyle{transform: ownTransform(shape)}.over(d.layout.inherited(placeholder))
		start, size := style.transform.child("off"), style.transform.child("ext")
		placed := box{
			shape: shape,
			x:     x.span(coordinate(start, "x"), coordinate(size, "cx")),
			y:     y.span(coordinate(start, "y"), coordinate(size, "cy")),
		}
		hasPlace := placed.x.start < placed.x.end && placed.y.start < placed.y.end
		switch {
		case isTrue(general.attr("hidden")), placeholderType(placeholder) != "body":
		case shape.name == "grpSp":
			innerX, innerY := x, y
			if hasPlace {
				start, size = style.transform.child("chOff"), style.transform.child("chExt")
				innerX = x.inGroup(placed.x, coordinate(start, "x"), coordinate(size, "cx"), isTrue(style.transform.attr("flipH")))
				innerY = y.inGroup(placed.y, coordinate(start, "y"), coordinate(size, "cy"), isTrue(style.transform.attr("flipV")))
			}
			found = append(found, d.boxes(shape, innerX, innerY)...)
		case hasPlace && (shape.name == "graphicFrame" || shape.child("txBody").words() != ""):
			found = append(found, placed)
		}
	}
	return found
}

func inReadingOrder(boxes []box) bool {
	const maxCompared = 1000 // comparing all pairs of more boxes would take too long
	if len(boxes) > maxCompared {
		return false
	}
	for i, box := range boxes {
		for _, earlier := range boxes[:i] {
			if box.precedes(earlier) {
				return false
			}
		}
	}
	return true
}

// findPlaces returns a note for each box of a slide, or nil if the boxes are in reading order. size is that of the slides.
func (d *drawingReader) findPlaces(size *node) map[*node]string {
	const defaultWidth, defaultHeight = 9_144_000, 6_858_000
	width, height := coordinate(size, "cx"), coordinate(size, "cy")
	if width <= 0 || height <= 0 {
		width = defaultWidth
		height = defaultHeight
	}
	boxes := d.boxes(d.root.child("cSld", "spTree"), axis{scale: 1 / width}, axis{scale: 1 / height})
	if inReadingOrder(boxes) {
		return nil
	}
	places := map[*node]string{}
	for _, box := range boxes {
		places[box.shape] = d.hold(fmt.Sprintf("[x %v, y %v]", box.x, box.y))
	}
	return places
}
