package office

import (
	"cmp"
	"slices"
	"strings"
)

// This file reads what floats above the cells of a sheet: drawings, form controls and comments.

func (s *sheetReader) readDrawing(source *part) {
	source.visit(func(root *node) {
		d := &drawingReader{reader: s.reader, part: source, root: root}
		for _, anchor := range root.children {
			if isCopyOfControl(anchor) {
				continue
			}
			blocks := d.shape(anchor, shapeInfo{})
			if from := anchor.child("from"); from != nil && len(blocks) > 0 {
				blocks[0].text = placeNote(from.child("row").text(), from.child("col").text()) + " " + blocks[0].text
			}
			s.after = append(s.after, blocks...)
		}
	})
}

// isCopyOfControl reports whether a shape only mirrors one in the sheet's VML drawing.
func isCopyOfControl(anchor *node) bool {
	return len(anchor.child("sp", "nvSpPr").descendants("compatExt")) > 0
}

// placeNote names the cell at which an object is. Its row and column count from 0.
func placeNote(row, column string) string {
	at := address{integer(row, 0, maxRows) + 1, integer(column, 0, maxColumns) + 1}
	return note("at " + at.String())
}

// readControls reads the check boxes, buttons and lists of a sheet. They are in a VML drawing, which also has the frames
// of comments and the previews of embedded objects.
func (s *sheetReader) readControls(source *part) {
	source.visit(func(root *node) {
		for _, shape := range root.descendants("shape", "rect") {
			text := s.control(shape)
			if text == "" {
				continue
			}
			if isHiddenVML(shape) {
				text = hiddenMark.open + text + hiddenMark.close
			}
			s.after = append(s.after, block{text: s.hold(controlPlace(shape) + text)})
		}
	})
}

func (s *sheetReader) control(shape *node) string {
	data := shape.child("ClientData")
	label := shape.child("textbox").words()
	switch kind := data.attr("ObjectType"); kind {
	case "Note":
		return ""
	case "Checkbox", "Radio":
		return strings.TrimSpace(checkBox(data.child("Checked").words() == "1") + " " + label)
	case "Button", "Label", "GBox":
		return note(strings.ToLower(kind), label)
	case "Drop", "List":
		selected := data.child("Sel").words()
		if selected == "" || selected == "0" {
			return note("drop-down")
		}
		return note("drop-down", "item", selected, "of", cmp.Or(data.child("FmlaRange").words(), "its list"))
	case "Pict":
		if data.child("MapOCX") == nil { // the preview of an embedded object, or a picture of cells
			return s.omit(picture)
		}
	}
	return s.omit(formControl, label)
}

// controlPlace returns the note for a control's place. Its anchor lists a column, an offset, a row and five more numbers.
func controlPlace(shape *node) string {
	numbers := strings.SplitN(shape.child("ClientData", "Anchor").text(), ",", 4)
	if len(numbers) < 4 {
		return ""
	}
	return placeNote(numbers[2], numbers[0]) + " "
}

// writeComments writes the threaded comments of a sheet, and the older kind, which Excel now calls notes.
func (s *sheetReader) writeComments() {
	write := func(kind, author, reference, text string) {
		s.write(block{text: note(kind+by(author)+" on "+reference) + " " + strings.TrimSpace(text), isItem: true})
	}
	threaded := map[string]bool{}
	s.part.visitLinked("threadedComment", func(_ *part, root *node) {
		for _, element := range root.all("threadedComment") {
			state := commentState{isReply: element.attr("parentId") != "", isResolved: isTrue(element.attr("done"))}
			s.retain(mapEntryBytes + len(element.attr("ref")))
			threaded[element.attr("ref")] = true
			write(state.title(), s.authors[element.attr("personId")], element.attr("ref"), element.child("text").text())
		}
	})
	s.part.visitLinked("comments", func(_ *part, root *node) {
		var authors []string
		for _, author := range root.child("authors").all("author") {
			authors = append(authors, author.text())
		}
		authors = append(slices.Clip(authors), "") // for an index that is out of range
		for _, element := range root.child("commentList").all("comment") {
			author := authors[integer(element.attr("authorId"), 0, len(authors)-1)]
			isCopyOfThread := threaded[element.attr("ref")] && strings.HasPrefix(author, "tc=")
			if !isCopyOfThread {
				write("comment", author, element.attr("ref"), s.render(s.richText(element.child("text")), cellFont{}))
			}
		}
	})
}
