package office

import (
	"cmp"
	"math"
	"slices"
)

// smartArt returns the text of a diagram as a nested list. Its data part has points, some of which have text, and
// connections from each parent to its children.
func (d *drawingReader) smartArt(source *part, root *node) []block {
	own := &drawingReader{reader: d.reader, part: source}
	points := root.child("ptLst").all("pt")
	unwritten := map[string]*node{}
	for _, point := range points {
		unwritten[point.attr("modelId")] = point
	}
	connections := root.child("cxnLst").all("cxn")
	order := func(connection *node) int { return integer(connection.attr("srcOrd"), 0, math.MaxInt32) }
	slices.SortStableFunc(connections, func(a, b *node) int { return cmp.Compare(order(a), order(b)) })
	children := map[string][]string{}
	for _, connection := range connections {
		if cmp.Or(connection.attr("type"), "parOf") == "parOf" {
			parent := connection.attr("srcId")
			children[parent] = append(children[parent], connection.attr("destId"))
		}
	}

	var blocks []block
	var add func(id string, depth, recursion int)
	add = func(id string, depth, recursion int) {
		point := unwritten[id]
		if point == nil || recursion > maxDepth {
			return
		}
		delete(unwritten, id)
		if text := own.plainText(point.child("t")); text != "" {
			blocks = append(blocks, item(min(depth, listLevels), bullet, text))
			depth++
		}
		for _, child := range children[id] {
			add(child, depth, recursion+1)
		}
	}
	for _, point := range points {
		if point.attr("type") == "doc" {
			add(point.attr("modelId"), 0, 0)
		}
	}
	for _, point := range points { // such as the label of an arrow, which is not in the tree
		add(point.attr("modelId"), 0, 0)
		if point.child("spPr", "blipFill") != nil {
			blocks = append(blocks, blockOf(d.omit(picture))...)
		}
	}
	return blocks
}
