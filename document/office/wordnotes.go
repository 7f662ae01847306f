package office

import (
	"slices"
	"strconv"
)

// wordNotes connects footnotes, endnotes and comments with their places in the text. Their IDs are arbitrary, so they
// are numbered in the order in which the text refers to them.
type wordNotes struct {
	// labels holds the label of each note, and displayed the mark that Word displays if that is not the label's number.
	labels, displayed map[noteID]string
	// counters holds a counter for each kind of note. ownMarks is the number of notes that have their own mark.
	counters map[string]*noteCounter
	ownMarks int

	comments map[string]*comment
	// states holds the states of comments by the ID of their last paragraph.
	states map[string]commentState
	// quoting holds the comments whose range has started, and whose quotation is not complete.
	quoting map[*comment]bool
	// boxMarks holds the marks around the current text box. The box is converted without them, but a quotation needs them.
	boxMarks marks
}

// noteID identifies a note. Its kind is "footnote" or "endnote".
type noteID struct{ kind, id string }

// notePrefixes holds what precedes the number in the label of each kind of note.
var notePrefixes = map[string]string{"footnote": "", "endnote": "e"}

type commentState struct{ isReply, isResolved bool }

// title names a comment of any format.
func (s commentState) title() string {
	switch {
	case s.isReply:
		return "reply"
	case s.isResolved:
		return "resolved comment"
	}
	return "comment"
}

type comment struct {
	label     string
	quotation quotation
}

func newWordNotes() wordNotes {
	return wordNotes{
		labels:    map[noteID]string{},
		displayed: map[noteID]string{},
		counters:  map[string]*noteCounter{"footnote": {}, "endnote": {}},
		states:    map[string]commentState{},
		comments:  map[string]*comment{},
		quoting:   map[*comment]bool{},
	}
}

// noteLabel returns Markdown's reference to a note, such as "[^1]" for a footnote and "[^e1]" for an endnote. A note with
// its own mark, such as an asterisk, takes no number in Word. It gets a label such as "[^m1]", so that the others keep theirs.
func (w *wordReader) noteLabel(kind, id string, hasOwnMark bool) string {
	key := noteID{kind, id}
	if label := w.notes.labels[key]; label != "" {
		return label
	}
	w.retain(mapEntryBytes + len(id))
	if hasOwnMark {
		w.notes.ownMarks++
		w.notes.labels[key] = "[^m" + strconv.Itoa(w.notes.ownMarks) + "]"
	} else {
		w.notes.labels[key] = "[^" + notePrefixes[kind] + strconv.Itoa(w.notes.counters[kind].add(id)) + "]"
	}
	return w.notes.labels[key]
}

func (w *wordReader) writeNotes(root *node) {
	separators := []string{"separator", "continuationSeparator", "continuationNotice"}
	for _, element := range root.children {
		if element.name != "footnote" && element.name != "endnote" {
			w.write(blockOf(w.other(element))...)
			continue
		}
		if slices.Contains(separators, element.attr("type")) {
			continue
		}
		text := joinLines(w.blocks(element, marks{}))
		if text == "" {
			continue
		}
		id := element.attr("id")
		if displayed := w.notes.displayed[noteID{element.name, id}]; displayed != "" {
			text = note("displayed as "+displayed) + " " + text
		}
		w.write(block{text: w.noteLabel(element.name, id, false) + ": " + text})
	}
}

func (w *wordReader) comment(id string) *comment {
	if w.notes.comments[id] == nil {
		w.retain(mapEntryBytes + len(id) + maxQuotation)
		w.notes.comments[id] = &comment{label: strconv.Itoa(len(w.notes.comments) + 1)}
	}
	return w.notes.comments[id]
}

func (w *wordReader) trackCommentRange(marker *node) {
	switch marker.name {
	case "commentRangeStart":
		w.notes.quoting[w.comment(marker.attr("id"))] = true
	case "commentRangeEnd":
		delete(w.notes.quoting, w.comment(marker.attr("id")))
	}
}

func (w *wordReader) readCommentStates(source *part, root *node) {
	w.retain(source.size() + len(root.children)*mapEntryBytes)
	for _, element := range root.all("commentEx") {
		w.notes.states[element.attr("paraId")] = commentState{isResolved: isTrue(element.attr("done"))}
	}
}

func (w *wordReader) writeComments(root *node) {
	clear(w.notes.quoting)
	for _, element := range root.children {
		if element.name != "comment" {
			w.write(blockOf(w.other(element))...)
			continue
		}
		comment := w.comment(element.attr("id"))
		var state commentState
		if paragraphs := element.descendants("p"); len(paragraphs) > 0 {
			state = w.notes.states[paragraphs[len(paragraphs)-1].attr("paraId")]
		}
		title := state.title() + " " + comment.label + by(element.attr("author"))
		if text := w.quotationText(comment.quotation); text != "" {
			title += ` on "` + text + `"`
		}
		w.write(block{text: note(title) + " " + joinLines(w.blocks(element, marks{}))})
	}
}
