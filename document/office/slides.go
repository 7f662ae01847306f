package office

import (
	"cmp"
	"fmt"
	"math"
	"slices"
)

// presentationReader holds what the slides of a PowerPoint file share.
type presentationReader struct {
	*reader
	// authors holds the names of the authors of comments by ID.
	authors map[string]string
	// templates holds the layouts and masters by the names of their parts. That of a damaged part is nil.
	templates map[string]*template
	// size is the element with the width and height of the slides.
	size *node
}

// presentation writes each slide of a PowerPoint file with its notes and comments, in the order in which they are shown.
func (r *reader) presentation(main *part) {
	root := main.require()
	p := &presentationReader{
		reader:    r,
		authors:   readAuthors(main, "commentAuthors", "authors"),
		templates: map[string]*template{},
		size:      root.child("sldSz"),
	}
	first := integer(cmp.Or(root.attr("firstSlideNum"), "1"), 0, math.MaxInt16)
	for i, element := range root.child("sldIdLst").all("sldId") {
		p.slide(first+i, main.follow(element.attr("r:id")))
	}
	r.countMacros(main)
}

// readAuthors returns the names of the authors of comments by ID. They are in parts of the given kinds.
func readAuthors(main *part, kinds ...string) map[string]string {
	names := map[string]string{}
	for _, kind := range kinds {
		main.visitLinked(kind, func(authors *part, root *node) {
			authors.reader.retain(authors.size() + len(root.children)*mapEntryBytes)
			for _, author := range root.children {
				names[author.attr("id")] = cmp.Or(author.attr("name"), author.attr("displayName"))
			}
		})
	}
	return names
}

func (p *presentationReader) slide(number int, source *part) {
	title := fmt.Sprintf("slide %d", number)
	if !source.exists() {
		p.writeSection(note(title), blockOf(p.omit(damagedPart)))
		return
	}
	defer p.releaseNodes(p.usage.nodes)
	root := source.require()
	if root == nil {
		return
	}
	if isFalse(root.attr("show")) {
		title = "hidden " + title
	}
	p.write(block{text: note(title)})
	d := &drawingReader{reader: p.reader, part: source, root: root, layout: p.template(source, "slideLayout")}
	d.places = d.findPlaces(p.size)
	if d.places != nil {
		p.write(block{text: placesNote})
	}
	p.write(d.page(root)...)
	if !isFalse(root.attr("showMasterSp")) {
		p.writeTemplate(d.layout)
	}
	source.visitLinked("notesSlide", func(notes *part, root *node) {
		d := &drawingReader{reader: p.reader, part: notes, isNotes: true}
		p.writeSection("[notes]", d.page(root))
	})
	source.visitLinked("comments", func(comments *part, root *node) {
		d := &drawingReader{reader: p.reader, part: comments}
		for _, element := range root.all("cm") {
			status := element.attr("status")
			state := commentState{isResolved: status == "resolved" || status == "closed"}
			d.writeComment(state.title(), element, p.authors)
			for _, reply := range element.child("replyLst").all("reply") {
				d.writeComment("reply", reply, p.authors)
			}
		}
	})
}

// page converts a slide or its notes.
func (d *drawingReader) page(root *node) []block {
	var blocks []block
	for _, element := range slices.Concat(root.children, root.child("cSld").elements()) {
		switch element.name {
		case "spTree", "controls":
			blocks = append(blocks, d.shapes(element, shapeInfo{})...)
		case "bg":
			if element.child("bgPr", "blipFill") != nil {
				blocks = append(blocks, blockOf(d.omit(picture, "background"))...)
			}
		case "cSld", "clrMapOvr", "transition", "timing", "custDataLst", "extLst":
		default:
			blocks = append(blocks, blockOf(d.unknown(element))...)
		}
	}
	return blocks
}

// writeComment writes a comment, which has plain text in older files and paragraphs in newer ones.
func (d *drawingReader) writeComment(kind string, element *node, authors map[string]string) {
	text := element.child("text").text() + joinLines(d.textBody(element.child("txBody"), cellRole))
	d.write(block{text: note(kind+by(authors[element.attr("authorId")])) + " " + text})
}
