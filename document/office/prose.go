package office

import (
	"cmp"
	"context"
	"encoding/xml"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// document writes the body of a Word file, followed by its notes, comments, headers and footers.
func (r *reader) document(ctx context.Context, main string) error {
	links, err := r.links(ctx, main)
	if err != nil {
		return err
	}
	if err := r.readLists(ctx, links); err != nil {
		return err
	}
	if err := r.prose(ctx, main, ""); err != nil {
		return err
	}
	for _, kind := range []string{"footnotes", "endnotes", "comments", "header", "footer"} {
		for _, name := range links.ofKind(kind) {
			if entry := r.entries[name]; entry == nil || r.opened[entry] {
				continue
			} else if err := r.prose(ctx, name, "\n["+kind+"]\n"); err != nil {
				return err
			}
		}
	}
	return nil
}

// presentation writes each slide of a PowerPoint file with its notes, in the order in which they are shown.
func (r *reader) presentation(ctx context.Context, main string) error {
	links, err := r.links(ctx, main)
	if err != nil {
		return err
	}
	var slides []string
	err = r.eachElement(ctx, main, func(element xml.StartElement) {
		// The sections of a presentation list its slides again, without a relationship.
		if element.Name.Local == "sldId" && len(slides) < len(links) && links.target(element) != "" {
			slides = append(slides, links.target(element))
		}
	})
	for i := 0; i < len(slides) && err == nil; i++ {
		err = r.slide(ctx, i+1, slides[i])
	}
	return err
}

func (r *reader) slide(ctx context.Context, number int, name string) error {
	if err := r.write(ctx, fmt.Sprintf("\n[slide %d]\n", number)); err != nil {
		return err
	}
	if err := r.prose(ctx, name, ""); err != nil {
		return err
	}
	links, err := r.links(ctx, name)
	if notes := links.ofKind("notesSlide"); err == nil && len(notes) > 0 && !r.opened[r.entries[notes[0]]] {
		return r.prose(ctx, notes[0], "[notes]\n")
	}
	return err
}

// prose writes the paragraphs and tables of an entry. It writes the title first, unless the entry has no text.
func (r *reader) prose(ctx context.Context, name, title string) error {
	p := &proseWriter{pending: title, lists: r.lists}
	return r.walk(ctx, name, func(token xml.Token) error {
		if text := p.next(token); text != "" {
			return r.write(ctx, text)
		}
		return nil
	})
}

// skippedElements holds the elements whose content is not part of the text: deleted and moved text, the former properties
// of changed text, the second copy of a text box, and the definitions of tab stops.
var skippedElements = []string{"del", "moveFrom", "pPrChange", "tcPrChange", "Fallback", "tabs", "tabLst"}

// proseWriter converts the XML of Word and PowerPoint, whose paragraphs and tables have the same element names. A
// paragraph becomes a line, and a table's row a line such as "| City | 120 |".
type proseWriter struct {
	// pending is written before the next text, and marker after it. marker is "# " in a heading and "- " in a list.
	pending, marker string
	// item is the current paragraph's place in one of the lists.
	item  listItem
	lists lists
	// skipped is the depth within a skipped element, and cells the number of enclosing table cells.
	skipped, cells int
	// span is the number of columns of the current cell.
	span int
	// inText reports that the current element holds text, and inLine that the current paragraph has some.
	inText, inLine bool
}

// next returns the text for a token.
func (p *proseWriter) next(token xml.Token) string {
	switch token := token.(type) {
	case xml.StartElement:
		if p.skipped > 0 || slices.Contains(skippedElements, token.Name.Local) || attribute(token, "type") == "slidenum" {
			if p.skipped++; token.Name.Local == "del" || token.Name.Local == "moveFrom" { // a deleted paragraph has no number
				p.item = listItem{}
			}
			return ""
		}
		return p.start(token)
	case xml.EndElement:
		if p.skipped > 0 {
			p.skipped--
			return ""
		}
		return p.end(token.Name.Local)
	case xml.CharData:
		if p.inText {
			return p.text(string(token))
		}
	}
	return ""
}

var cellEscaper = strings.NewReplacer("|", `\|`, "\n", " ")

func (p *proseWriter) text(text string) string {
	if p.cells > 0 {
		text, p.marker = cellEscaper.Replace(text), ""
	}
	text = p.pending + p.marker + text
	p.pending, p.marker, p.inLine = "", "", true
	return text
}

func (p *proseWriter) start(element xml.StartElement) string {
	const maxSpan = 64
	switch name := element.Name.Local; name {
	case "t":
		p.inText = true
	case "tab":
		return p.text("\t")
	case "br", "cr":
		return p.text("\n")
	case "noBreakHyphen":
		return p.text("-")
	case "footnoteReference", "endnoteReference":
		return p.text(fmt.Sprintf("[%s %.10s]", strings.TrimSuffix(name, "Reference"), attribute(element, "id")))
	case "footnote", "endnote":
		p.marker = fmt.Sprintf("[%s %.10s] ", name, attribute(element, "id"))
	case "pStyle":
		style := attribute(element, "val")
		p.item = p.lists.styles[style]
		if level, err := strconv.Atoi(strings.TrimPrefix(style, "Heading")); err == nil && strings.HasPrefix(style, "Heading") {
			p.marker = strings.Repeat("#", min(max(level, 1), 6)) + " "
		}
	case "numId", "ilvl":
		p.item.set(element)
	case "tr":
		if p.cells == 0 {
			p.marker = ""
			return p.text("|")
		}
	case "tc":
		if p.cells++; p.cells == 1 {
			p.span, p.pending = 1, " "
		}
	case "gridSpan":
		if span, err := strconv.Atoi(attribute(element, "val")); err == nil && p.cells == 1 {
			p.span = min(max(span, 1), maxSpan)
		}
	}
	return ""
}

func (p *proseWriter) end(name string) string {
	switch {
	case name == "t":
		p.inText = false
	case name == "pPr" && p.item.list != "":
		label := p.lists.next(p.item)
		if p.item = (listItem{}); label == bullet {
			p.marker = cmp.Or(p.marker, bullet)
		} else if label != "" {
			return p.text(label + " ")
		}
	case name == "p" && p.cells > 0: // a row stays on one line, also with a table within it
		p.pending = " "
	case name == "tc":
		if p.cells--; p.cells == 0 {
			p.pending = ""
			return strings.Repeat(" |", p.span)
		}
	case name == "p", name == "tr" && p.cells == 0:
		if p.marker = ""; p.inLine {
			p.inLine = false
			return "\n"
		}
	}
	return ""
}
