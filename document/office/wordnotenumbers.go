package office

import (
	"cmp"
	"math"
	"strconv"
)

// The labels of notes are numbered through the whole file, because each must be unique. But Word may display letters, or
// restart the numbers in each section. Text such as "see note b" refers to what Word displays, so such a note says that too.

// noteNumbering is how Word numbers one kind of note. An empty field inherits.
type noteNumbering struct {
	format, start string
	// restart is "eachSect", "eachPage" or "continuous".
	restart string
}

// readNoteNumbering reads the numbering of one kind of note from a file's settings or a section's properties.
func readNoteNumbering(parent *node, kind string, base noteNumbering) noteNumbering {
	properties := parent.child(kind + "Pr")
	return noteNumbering{
		format:  cmp.Or(levelFormat(properties.child("numFmt")), base.format),
		start:   cmp.Or(properties.child("numStart").setting(), base.start),
		restart: cmp.Or(properties.child("numRestart").setting(), base.restart),
	}
}

func (n noteNumbering) first() int { return integer(n.start, 1, math.MaxInt16) }

// noteCounter counts the notes of one kind, except those that have their own mark.
type noteCounter struct {
	// defaults is the numbering in the file's settings.
	defaults noteNumbering
	// earlier is the number of notes in the earlier sections, and inSection holds the IDs of those in the current one.
	earlier   int
	inSection []string
	// restartsOnPages means that some section with notes restarts their numbers on each page.
	restartsOnPages bool
}

// add counts a note, and returns the number for its label.
func (c *noteCounter) add(id string) int {
	c.inSection = append(c.inSection, id)
	return c.defaults.first() + c.earlier + len(c.inSection) - 1
}

// numberNotes is called at the end of a section. It finds the section's notes that Word displays with another mark than
// the number in their label.
func (w *wordReader) numberNotes(section *node) {
	for kind, counter := range w.notes.counters {
		numbering := readNoteNumbering(section, kind, counter.defaults)
		ids := counter.inSection
		firstLabel := counter.defaults.first() + counter.earlier
		firstDisplayed := numbering.first()
		if numbering.restart != "eachSect" {
			firstDisplayed += counter.earlier
		}
		counter.earlier += len(ids)
		counter.inSection = nil
		if numbering.restart == "eachPage" { // the file does not store where pages end
			if len(ids) > 0 && !counter.restartsOnPages {
				counter.restartsOnPages = true
				w.omit(pageNumbering)
			}
			continue
		}
		for i, id := range ids {
			displayed := w.itemNumber(numbering.format, firstDisplayed+i)
			if displayed != "" && displayed != strconv.Itoa(firstLabel+i) {
				w.retain(mapEntryBytes + len(displayed))
				w.notes.displayed[noteID{kind, id}] = displayed
			}
		}
	}
}
