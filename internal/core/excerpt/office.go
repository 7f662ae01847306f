package excerpt

import (
	"regexp"
	"slices"
	"strings"
)

// The text of an Office file says in one place that a whole sheet is hidden, or that a whole paragraph was deleted. This
// file finds those titles and marks, which package document/office writes, so that a part of the text can repeat them.

// titlePattern matches the title of a sheet or a slide, such as [hidden sheet "Rates"]. A cell cannot imitate a sheet's,
// because CSV doubles its quotation marks.
const titlePattern = `\[(?:hidden )?(?:sheet "(?:[^"\\]|\\.)*"|slide \d+)\]`

var (
	titleLine = regexp.MustCompile(`^` + titlePattern + `$`)
	// openingMark matches the start of a mark that a bracket closes, such as "[deleted by Ann: ".
	openingMark = regexp.MustCompile(`^\[(?:hidden|not filled in|(?:deleted|inserted|moved away|moved here)(?: by .{1,101}?)?): `)
)

const (
	hiddenRow = "[hidden row] "
	struck    = "~~"
	// maxOpenMarks limits the marks that are repeated, because a document's own text may look like them.
	maxOpenMarks = 4
)

// Section is a sheet or a slide in the text of an Office file.
type Section struct {
	// Title is the section's first line, which has the number Line and starts at the byte Offset.
	Title        string
	Line, Offset int
}

// Sections returns the sections of a workbook's or a presentation's text, and nil for any other text.
func Sections(text string) (sections []Section) {
	var next Section
	for line := range strings.Lines(text) {
		next.Line++
		next.Title = strings.TrimSuffix(line, "\n")
		if strings.HasPrefix(line, "[") && titleLine.MatchString(next.Title) {
			// A cell may read like a slide's title, and a slide's text like a sheet's.
			if sections == nil || next.IsSheet() == sections[0].IsSheet() {
				sections = append(sections, next)
			}
		} else if sections == nil {
			return nil
		}
		next.Offset += len(line)
	}
	return sections
}

// IsSheet reports whether s is a sheet, as opposed to a slide.
func (s Section) IsSheet() bool { return strings.HasSuffix(s.Title, `"]`) }

// titleAt returns the title of the section whose content has the given offset, or "".
func titleAt(sections []Section, offset int) string {
	i, isTitle := slices.BinarySearchFunc(sections, offset, func(s Section, offset int) int { return s.Offset - offset })
	if isTitle || i == 0 {
		return ""
	}
	return sections[i-1].Title
}

// markTracker finds the marks that are open at an offset of a text. Successive offsets in one line cost one pass over it.
type markTracker struct {
	// at is the offset up to which the current line has been read, and depth the number of brackets that are open there.
	at, depth int
	open      []openMark
	isStruck  bool
	isHidden  bool
}

// openMark is the start of a mark, and the depth of brackets outside it.
type openMark struct {
	text  string
	depth int
}

// before returns the starts of the marks that are open at an offset, such as "[deleted by Ann: ".
func (t *markTracker) before(text string, offset int) string {
	if offset < t.at {
		*t = markTracker{}
	}
	if newline := strings.LastIndexByte(text[t.at:offset], '\n'); newline >= 0 {
		*t = markTracker{at: t.at + newline + 1}
	}
	for ; t.at < offset; t.at++ {
		t.read(text[t.at:])
	}
	var marks strings.Builder
	if t.isHidden {
		marks.WriteString(hiddenRow)
	}
	for _, mark := range t.open {
		marks.WriteString(mark.text)
	}
	if t.isStruck {
		marks.WriteString(struck)
	}
	return marks.String()
}

// read handles the start of rest, which is the text from t.at on.
func (t *markTracker) read(rest string) {
	const maxMark = 512
	switch rest[0] {
	case '[':
		t.isHidden = t.isHidden || strings.HasPrefix(rest, hiddenRow)
		if mark := openingMark.FindString(rest[:min(len(rest), maxMark)]); mark != "" && len(t.open) < maxOpenMarks {
			t.open = append(t.open, openMark{mark, t.depth})
		}
		t.depth++
	case ']':
		t.depth--
		t.open = slices.DeleteFunc(t.open, func(mark openMark) bool { return mark.depth >= t.depth })
	case '~':
		if strings.HasPrefix(rest, struck) {
			t.isStruck = !t.isStruck
			t.at++ // the second tilde must not start another mark, as it would in "~~~5 kg~~"
		}
	}
}
