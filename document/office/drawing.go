package office

import (
	"cmp"
	"slices"
	"strings"
)

// drawingReader converts shapes, pictures and what they frame. All three formats store them as DrawingML, and older
// Word files as VML.
type drawingReader struct {
	*reader
	part *part
	// root is the whole drawing. labels holds the texts of its shapes by ID, once a connector has needed them.
	root   *node
	labels map[string]string
	// wordBlocks converts the content of a text box in a Word file. It is nil elsewhere.
	wordBlocks func(content *node) []block
	// isNotes is set for a slide's notes, whose paragraphs have no bullets by default.
	isNotes bool
	// layout is that of a slide, and places holds a note for each of its boxes if they are not in reading order.
	layout *template
	places map[*node]string
}

// shapeInfo is what a shape, or the frame around it, says about itself.
type shapeInfo struct {
	description string
	url         string
	// role is the type of a slide's placeholder, such as "title", or "" for any other shape.
	role string
	// placeholder is the element that links a shape to one of its slide's layout, or nil.
	placeholder *node
}

// ownProperties returns the element that has a shape's description, and the one that has its role on a slide.
func ownProperties(shape *node) (general, onSlide *node) {
	for _, child := range shape.children {
		switch {
		case child.name == "docPr", child.name == "cNvPr":
			return child, nil
		case strings.HasPrefix(child.name, "nv"): // such as nvSpPr and nvPicPr
			return child.child("cNvPr"), child.child("nvPr")
		}
	}
	return nil, nil
}

// shapes converts the children of an element. It leaves one placeholder for adjacent shapes that have no text.
func (d *drawingReader) shapes(parent *node, info shapeInfo) []block {
	var blocks []block
	for _, element := range parent.elements() {
		blocks = append(blocks, d.shape(element, info)...)
	}
	plain := block{text: note(plainShape.name)}
	return slices.CompactFunc(blocks, func(a, b block) bool { return a == plain && b == plain })
}

// shape converts one element of a drawing. outer describes the frame around it.
func (d *drawingReader) shape(element *node, outer shapeInfo) []block {
	general, onSlide := ownProperties(element)
	description := oneLine(general.attr("title") + " " + general.attr("descr") + " " + element.attr("alt"))
	info := shapeInfo{
		description: cmp.Or(outer.description, description),
		url:         cmp.Or(outer.url, d.part.url(general.child("hlinkClick").attr("r:id"))),
		placeholder: onSlide.child("ph"),
	}
	if info.placeholder != nil {
		info.role = cmp.Or(info.placeholder.attr("type"), "body")
	}
	var blocks []block
	if len(onSlide.descendants("videoFile", "audioFile", "wavAudioFile", "quickTimeFile", "media")) > 0 {
		blocks = d.placeholder(recording, info)
	} else {
		blocks = d.shapeContent(element, info)
	}
	if isTrue(general.attr("hidden")) && len(blocks) > 0 {
		return d.quoted("[hidden]", blocks)
	}
	if place := d.places[element]; place != "" && len(blocks) > 0 {
		blocks[0].text = place + "\n" + blocks[0].text
	}
	return blocks
}

func (d *drawingReader) shapeContent(element *node, info shapeInfo) []block {
	switch element.name {
	case "drawing", "inline", "anchor", "graphicFrame", "graphic", "graphicData",
		"twoCellAnchor", "oneCellAnchor", "absoluteAnchor", "relSizeAnchor", "absSizeAnchor":
		return d.shapes(element, info)
	case "grpSp", "wgp", "wpc", "lockedCanvas", "group":
		return append(d.described("group", info), d.shapes(element, shapeInfo{})...)
	case "pict", "object":
		// The shape beside an object is only its preview.
		if object := cmp.Or(element.child("OLEObject"), element.child("objectEmbed"), element.child("control")); object != nil {
			return d.shapeContent(object, info)
		}
		return d.shapes(element, info)
	case "sp", "wsp", "cxnSp":
		return d.textShape(element, info)
	case "shape", "rect", "roundrect", "oval", "line", "polyline", "arc", "curve", "image":
		return d.vmlShape(element, info)
	case "pic":
		return d.placeholder(picture, info)
	case "tbl":
		return append(d.described("table", info), d.drawingTable(element)...)
	case "chart":
		return d.linkedContent("chart", element.attr("r:id"), info, d.chart)
	case "relIds":
		return d.linkedContent("SmartArt", element.attr("r:dm"), info, d.smartArt)
	case "oleObj", "OLEObject", "objectEmbed":
		return blockOf(d.omit(embeddedObject, element.attr("progId"), element.attr("ProgID"), info.description))
	case "control":
		return d.placeholder(formControl, info)
	case "slicer", "timeslicer": // buttons that filter a table
		return d.placeholder(plainShape, info)
	case "contentPart":
		return d.placeholder(inkDrawing, info)
	case "docPr", "cNvPr", "cNvGraphicFramePr", "cNvGrpSpPr", "cNvFrPr", "nvGraphicFramePr", "nvGrpSpPr", "grpSpPr", "extLst",
		"xfrm", "extent", "effectExtent", "simplePos", "positionH", "positionV", "sizeRelH", "sizeRelV", "from", "to", "pos", "ext",
		"wrap", "wrapNone", "wrapSquare", "wrapTight", "wrapThrough", "wrapTopAndBottom",
		"clientData", "bg", "whole", "shapetype", "lock", "anchorlock":
		return nil // position, size and appearance
	}
	return blockOf(d.unknown(element))
}

func (d *drawingReader) placeholder(kind omission, info shapeInfo) []block {
	return blockOf(d.marked(d.omit(kind, info.description), marks{}.with(linkLayer, linkMark(info.url))))
}

// described returns a note with the description and the link of something that is shown, if it has either.
func (d *drawingReader) described(what string, info shapeInfo) []block {
	if info.description == "" && info.url == "" {
		return nil
	}
	return blockOf(d.hold(note(what, info.description, info.url)))
}

// linkedContent converts a chart or SmartArt, which has a part of its own.
func (d *drawingReader) linkedContent(what, id string, info shapeInfo, convert func(source *part, root *node) []block) []block {
	source := d.part.follow(id)
	if source.wasRead() {
		return blockOf(note(what, "the same as an earlier one"))
	}
	var blocks []block
	if !source.visit(func(root *node) { blocks = convert(source, root) }) {
		return blockOf(note(damagedPart.name, what))
	}
	return d.quoted(d.hold(note(what, info.description, info.url)), blocks)
}

// textShape converts a shape that may have text.
func (d *drawingReader) textShape(element *node, info shapeInfo) []block {
	if info.role == "sldNum" || info.role == "sldImg" { // the slide's number, and its picture above its notes
		return nil
	}
	var blocks []block
	for _, child := range element.children {
		switch child.name {
		case "txBody":
			blocks = append(blocks, d.styledText(child, info.role, d.layout.inherited(info.placeholder).bullets)...)
		case "txbx":
			blocks = append(blocks, d.textBox(child)...)
		case "nvSpPr", "nvCxnSpPr", "cNvPr", "cNvSpPr", "cNvCnPr", "spPr", "style", "bodyPr", "extLst":
		case "linkedTxbx": // the first of the linked boxes has the whole text
		default:
			blocks = append(blocks, blockOf(d.unknown(child))...)
		}
	}
	switch {
	case element.child("spPr", "blipFill") != nil:
		return append(d.placeholder(picture, info), blocks...)
	case len(blocks) == 0 && info.role == "":
		if line := d.connector(element, info); line != nil {
			return line
		}
		return d.placeholder(plainShape, info)
	}
	return append(d.described("shape", info), blocks...)
}

// textBox converts a text box of a Word file.
func (d *drawingReader) textBox(box *node) []block {
	content := box.child("txbxContent")
	if content == nil || d.wordBlocks == nil {
		return blockOf(box.words())
	}
	if blocks := d.wordBlocks(content); len(blocks) > 0 {
		return d.quoted("[text box]", blocks)
	}
	return nil
}

func (d *drawingReader) vmlShape(element *node, info shapeInfo) []block {
	var blocks []block
	for _, child := range element.children {
		switch child.name {
		case "textbox":
			blocks = append(blocks, d.textBox(child)...)
		case "textpath": // WordArt, such as a watermark
			if text := child.attr("string"); text != "" {
				blocks = append(blocks, block{text: note("text box", text)})
			}
		case "imagedata":
			if child.attr("r:id") != "" || child.attr("src") != "" {
				info.description = cmp.Or(info.description, child.attr("title"))
				blocks = append(blocks, d.placeholder(picture, info)...)
			}
		case "ink":
			blocks = append(blocks, d.placeholder(inkDrawing, info)...)
		case "stroke":
			if cmp.Or(child.attr("endarrow"), child.attr("startarrow"), "none") != "none" {
				blocks = append(blocks, d.placeholder(looseArrow, info)...)
			}
		case "fill", "shadow", "path", "formulas", "handles", "lock", "wrap", "anchorlock", "extrusion", "callout", "skew",
			"bordertop", "borderleft", "borderbottom", "borderright":
		default:
			blocks = append(blocks, blockOf(d.unknown(child))...)
		}
	}
	if len(blocks) == 0 {
		return d.placeholder(plainShape, info)
	}
	if isHiddenVML(element) {
		return d.quoted("[hidden]", blocks)
	}
	return blocks
}

func isHiddenVML(shape *node) bool { return strings.Contains(shape.attr("style"), "visibility:hidden") }

// drawingTable converts a slide's table. Unlike one of Word, it has a cell at every position, also where cells are merged.
func (d *drawingReader) drawingTable(element *node) []block {
	var rows [][]tableCell
	var unknown []block
	// each calls use for the children with the given name, and reports those that are not known.
	each := func(parent *node, name string, use func(child *node)) {
		for _, child := range parent.children {
			switch child.name {
			case name:
				use(child)
			case "tblPr", "tblGrid", "extLst":
			default:
				unknown = append(unknown, blockOf(d.unknown(child))...)
			}
		}
	}
	each(element, "tr", func(row *node) {
		var cells []tableCell
		each(row, "tc", func(cell *node) {
			text := joinLines(d.textBody(cell.child("txBody"), cellRole))
			if isTrue(cell.attr("vMerge")) {
				text = strings.TrimSpace(mergedUp + " " + text)
			} else if isTrue(cell.attr("hMerge")) {
				text = strings.TrimSpace(mergedLeft + " " + text)
			}
			cells = append(cells, tableCell{column: len(cells), span: 1, text: text})
		})
		rows = append(rows, cells)
	})
	return append(d.table(d.alignCells(rows)), unknown...)
}
