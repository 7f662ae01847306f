package excerpt

import (
	"fmt"
	"math"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/psych-systems/psych-go/internal/base/charset"
)

const (
	// maxEntries limits the matching lines, or parts of long lines, in one response.
	maxEntries = 100
	// maxLineBytes is the length of the longest line that is shown whole, if the limit on the response allows it.
	maxLineBytes = 4 << 10
	// maxMatchBytes is the most that is shown of one match in a longer line. A line of that length is always shown whole,
	// and counts as one match.
	maxMatchBytes = 512
	// A match in a longer line is shown with bytesBefore and bytesAfter of that line. Each requested line of context
	// adds bytesPerContext to both.
	bytesBefore, bytesAfter, bytesPerContext = 128, 384, 128
	// MaxContext limits [Query.Context].
	MaxContext = 20
	// maxWork limits one search, in bytes scanned times pattern instructions. The model can continue with
	// another request.
	maxWork = 1 << 26
)

// Query holds the arguments of [Search].
type Query struct {
	Pattern *Pattern
	// Start is the offset at which the search starts, which must be a character boundary.
	Start int
	// Limit is the most bytes to return after the header. The first match is returned even if it has more, so that paging
	// makes progress.
	Limit int
	// Context is the number of lines to show before and after each matching line. At most [MaxContext] are shown.
	Context int
	// Office specifies that the text is that of an Office file. A match then names its sheet or slide, and a part of a line
	// repeats the marks that apply to it, such as "[deleted: ".
	Office bool

	// whole lifts the limits on the number of matches and the length of a line; see [ForProgram].
	whole bool
}

const (
	byteOrderMark = "\uFEFF"
	// boundaryNote explains why a pattern such as \bJosé\b has found nothing.
	boundaryNote = `[\b knows only ASCII letters and digits, so it finds no boundary beside a letter such as é; search without it]` + "\n"
)

// Search returns the lines of a text that match, after a header that counts the matches and gives the offset at which to
// continue. "7 @120: text" is line 7, which starts at byte 120, and "8 @131- text" is a line of context.
//
// Of a long line, such as a whole JSON document, it returns the parts around all matches. If the search starts or ends
// within a line, that fragment counts as a line.
func Search(text string, query Query) string {
	result, _ := searchFrom(text, query)
	return result
}

// searchFrom is like [Search], and also returns the offset at which to continue.
func searchFrom(text string, query Query) (result string, next int) {
	if !query.Office {
		text = charset.StringWithLF(text) // a tool's result may be a CSV file too
	}
	query.Context = min(query.Context, MaxContext)
	s := &search{Query: query, text: text, number: 1 + strings.Count(text[:query.Start], "\n"), shown: query.Start}
	if query.Start == 0 && strings.HasPrefix(text, byteOrderMark) {
		s.Start = len(byteOrderMark)
		s.shown = s.Start
	}
	if query.Office {
		s.sections = Sections(text)
	}
	next = s.run()
	found := fmt.Sprintf("Found %d matches", s.matches)
	switch s.matches {
	case 0:
		found = "Found no match"
		if query.Pattern.misusesBoundary {
			s.out.WriteString(boundaryNote)
		}
		s.out.WriteString(escapeNote(text[query.Start:next], query.Pattern.word))
	case 1:
		found = "Found 1 match"
	}
	if query.Start > 0 {
		found += fmt.Sprintf(" from offset %d on", query.Start)
	}
	if next < len(text) {
		found += " so far"
	}
	return fmt.Sprintf("[%s; %s]\n%s", found, Continuation(text, next), s.out.String()), next
}

// escapeNote explains how to search for a word that text spells with JSON's Unicode escapes. It returns "" if text has no
// such spelling. Files and a server's text blocks are never decoded, so a model would conclude that the word is absent.
func escapeNote(text, word string) string {
	if word == "" {
		return ""
	}
	for _, format := range []string{`\u%04x`, `\u%04X`} {
		var escapes strings.Builder
		for _, unit := range utf16.Encode([]rune(word)) {
			fmt.Fprintf(&escapes, format, unit)
		}
		if strings.Contains(text, escapes.String()) {
			pattern := strings.ReplaceAll(escapes.String(), `\`, `\\`)
			return fmt.Sprintf("[this text has escapes for characters beyond ASCII; in the pattern, write %s as %s]\n", word, pattern)
		}
	}
	return ""
}

// Continuation tells the model how to read the part of a text that starts at the offset next.
func Continuation(text string, next int) string {
	if next == len(text) {
		return "this is the end"
	}
	return fmt.Sprintf("continue with offset %d", next)
}

// search is the state of one call of [Search].
type search struct {
	Query
	text string
	out  strings.Builder
	// number is that of the current line.
	number int
	// shown is the offset up to which lines are in out or have been passed over.
	shown int
	// owed is the number of lines of context that are yet to follow the last match.
	owed                   int
	matches, entries, work int
	// sections and marks are used only for the text of an Office file.
	sections []Section
	marks    markTracker
}

// lineBytes returns the most that is shown of each line, if that many lines must fit in the response.
func (s *search) lineBytes(lines int) int {
	if s.whole {
		return len(s.text)
	}
	return max(maxMatchBytes, min(maxLineBytes, s.Limit/lines))
}

// contextBytes returns the most that is shown of a line of context.
func (s *search) contextBytes() int { return s.lineBytes(2*s.Context + 1) }

// run searches until the text ends or a limit is reached, and returns the offset at which to continue.
func (s *search) run() int {
	last := RuneStart(s.text, min(len(s.text), s.Start+maxWork/s.Pattern.instructions))
	at := s.Start
	for at < last && s.work < maxWork {
		end, nextLine := lineEnd(s.text, at)
		if nextLine > last {
			if at > s.Start { // leave the line to the next search
				break
			}
			end = last
			nextLine = last
		}
		if stopped := s.searchLine(at, end, nextLine); stopped >= 0 {
			return stopped
		}
		at = nextLine
		s.number++
	}
	return at
}

// searchLine adds the matches of the line from start to end, or adds the line as context. It returns the offset at which
// to continue if it has reached a limit, and otherwise -1.
func (s *search) searchLine(start, end, nextLine int) (stopped int) {
	before := s.matches
	if end-start > maxMatchBytes {
		if stopped := s.searchLongLine(start, end); stopped >= 0 {
			return stopped
		}
	} else {
		s.work += (end - start) * s.Pattern.instructions
		if s.Pattern.first.MatchString(s.text[start:end]) && !s.add(start, end, part{start, end, 1}) {
			return s.resumeAt(start)
		}
	}
	if s.matches > before {
		s.shown = nextLine
		s.owed = s.Context
	} else if s.owed > 0 {
		s.owed--
		if line := s.contextLine(s.number, start); s.out.Len()+len(line) <= s.Limit {
			s.out.WriteString(line)
			s.shown = nextLine
		}
	}
	return -1
}

// part is a range of a line to show, and the number of matches in it.
type part struct{ from, to, matches int }

// searchLongLine counts the matches in a long line, and adds the parts that surround them. Parts that would overlap become
// one, so that no text appears twice, and a line of a few KiB stays whole. It returns the same as [search.searchLine].
func (s *search) searchLongLine(start, end int) (stopped int) {
	line := s.text[start:end]
	widening := s.Context * bytesPerContext
	capacity := s.Limit - maxLabelBytes - len(titleAt(s.sections, start)) - len(s.linesBefore(start))*(s.contextBytes()+maxLabelBytes)
	if len(line) <= s.lineBytes(1) { // it becomes one part
		widening = len(line)
		capacity = math.MaxInt
	}
	var current part
	// at is the offset in line at which the next match may start, and searched the end of the last match in text.
	at := 0
	searched := start
	for at < len(line) && stopped == 0 {
		match, scanned := s.Pattern.find(line, at)
		s.work += scanned * s.Pattern.instructions
		if match == nil {
			break
		}
		matchEnd := RuneStart(line, min(match[1], match[0]+maxMatchBytes))
		from := start + RuneStart(line, max(0, match[0]-bytesBefore-widening))
		to := start + RuneStart(line, min(len(line), matchEnd+bytesAfter+widening))
		if current.matches > 0 && from > current.to {
			if !s.add(start, end, current) {
				return s.resumeWithin(start, current)
			}
			if s.work >= maxWork {
				return from
			}
			current = part{}
		}
		if current.matches == 0 {
			current.from = from
		} else if s.work >= maxWork || s.out.Len()+to-current.from > capacity {
			// The next response starts with this match, so this one must not show it.
			current.to = min(current.to, start+match[0])
			stopped = max(searched, min(from, current.to))
			break
		}
		current.to = to
		current.matches++
		_, size := utf8.DecodeRuneInString(line[match[0]:])
		at = max(matchEnd, match[0]+size)
		searched = start + at
	}
	if current.matches > 0 && !s.add(start, end, current) {
		return s.resumeWithin(start, current)
	}
	if stopped == 0 {
		return -1
	}
	return stopped
}

// maxLabelBytes is the most that the line number, the offset and the ellipses add to a part.
const maxLabelBytes = 40

// resumeWithin returns the offset at which to continue if a part of the line that begins at start did not fit.
func (s *search) resumeWithin(start int, omitted part) int {
	if s.shown > start { // an earlier part of this line is shown
		return omitted.from
	}
	return s.resumeAt(start)
}

// resumeAt returns the offset at which to continue if the line that begins at start did not fit. That is the start of its
// context, which the next response could otherwise not show.
func (s *search) resumeAt(start int) int {
	if starts := s.linesBefore(start); len(starts) > 0 {
		return starts[len(starts)-1]
	}
	return start
}

// linesBefore returns the offsets of the lines of context that precede a line and are not shown yet, the nearest first.
func (s *search) linesBefore(start int) (starts []int) {
	for len(starts) < s.Context && start > s.shown {
		start = max(s.shown, strings.LastIndexByte(s.text[:start-1], '\n')+1)
		starts = append(starts, start)
	}
	return starts
}

// add appends a part of the line from start to end, after the context that precedes it. It reports false if the response
// is full.
func (s *search) add(start, end int, shown part) bool {
	label := fmt.Sprintf("%d @%d", s.number, shown.from)
	if title := titleAt(s.sections, shown.from); title != "" {
		label += " " + title
	}
	marks := ""
	if s.Office {
		marks = s.marks.before(s.text, shown.from)
	}
	entry := label + ": " + marks + withEllipses(s.text, start, end, shown) + "\n"
	for i, at := range s.linesBefore(start) {
		entry = s.contextLine(s.number-1-i, at) + entry
	}
	if (s.entries == maxEntries && !s.whole) || (s.entries > 0 && s.out.Len()+len(entry) > s.Limit) {
		return false
	}
	s.out.WriteString(entry)
	s.entries++
	s.matches += shown.matches
	s.shown = shown.to
	return true
}

// contextLine formats the line with the given number and offset as context. It truncates a long line.
func (s *search) contextLine(number, start int) string {
	end, _ := lineEnd(s.text, start)
	shown := part{from: start, to: min(end, RuneStart(s.text, min(len(s.text), start+s.contextBytes())))}
	return fmt.Sprintf("%d @%d- %s\n", number, start, withEllipses(s.text, start, end, shown))
}

// withEllipses returns a part of the line from start to end, with an ellipsis where text is omitted.
func withEllipses(whole string, start, end int, shown part) string {
	text := whole[shown.from:shown.to]
	if shown.from > start {
		text = "…" + text
	}
	if shown.to < end {
		text += "…"
	}
	return text
}

// lineEnd returns the end of the line that contains an offset, and the start of the next line.
func lineEnd(text string, at int) (end, nextLine int) {
	newline := strings.IndexByte(text[at:], '\n')
	if newline < 0 {
		return len(text), len(text)
	}
	end = at + newline
	if end > at && text[end-1] == '\r' {
		end--
	}
	return end, at + newline + 1
}
