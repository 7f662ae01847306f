package office

// A section of a Word file has up to three headers and three footers: one for its first page, one for even pages and
// one for the rest. Word keeps the text of the first two when the user switches them off, but no longer displays it.

// wordSections finds the headers and footers that a file displays.
type wordSections struct {
	// hasEvenPages means that even pages have their own header and footer.
	hasEvenPages bool
	// current holds the names of the latest section's parts. The next section inherits those that it does not replace.
	current map[marginID]string
	// shown holds the names of the parts that some section displays. It is nil until a section has ended.
	shown map[string]bool
	// hasLineNumbers means that some section numbers its lines.
	hasLineNumbers bool
}

// marginID identifies a header or a footer within a section.
type marginID struct {
	// element is "headerReference" or "footerReference", and pages is "default", "first" or "even".
	element, pages string
}

// endSection handles the properties of a section, which follow its text. properties may be nil.
func (w *wordReader) endSection(properties *node) {
	if properties == nil {
		return
	}
	w.numberNotes(properties)
	s := &w.sections
	if s.shown == nil {
		s.shown = map[string]bool{}
		s.current = map[marginID]string{}
	}
	for _, element := range []string{"headerReference", "footerReference"} {
		for _, reference := range properties.all(element) {
			pages := reference.attr("type")
			if pages != "first" && pages != "even" {
				pages = "default"
			}
			s.current[marginID{element, pages}] = w.part.follow(reference.attr("r:id")).name
		}
	}
	hasTitlePage := properties.child("titlePg").isOn()
	for place, name := range s.current {
		isOff := (place.pages == "first" && !hasTitlePage) || (place.pages == "even" && !s.hasEvenPages)
		if !isOff {
			s.shown[name] = true
		}
	}
	// The numbers of lines depend on where Word breaks them, which the file does not store.
	if integer(properties.child("lnNumType").attr("countBy"), 0, 1) > 0 && !s.hasLineNumbers {
		s.hasLineNumbers = true
		w.omit(lineNumbering)
	}
}

// writeMargins writes the headers and the footers.
func (w *wordReader) writeMargins(main *part) {
	shown := w.sections.shown
	for _, kind := range []string{"header", "footer"} {
		w.eachLinked(main, kind, func(root *node) {
			title := kind
			if shown != nil && !shown[w.part.name] {
				title = "hidden " + kind
			}
			w.writeSection(note(title), w.blocks(root, marks{}))
		})
	}
}
