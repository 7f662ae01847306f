package excerpt

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/psych-systems/psych-go/narrow"
)

// minMatchBytes is the least that [ShortenSearch] shows of a matching line.
const minMatchBytes = 80

// entryLabel matches the start of a line that [Search] has found. It captures ":" for a match and "-" for context.
var entryLabel = regexp.MustCompile(`^\d+ @\d+(?: ` + titlePattern + `)?([:-]) `)

// ShortenSearch shortens a result of [Search] for the pattern grep to about limit bytes. It removes the lines of context,
// then the text that is farthest from each match, and only then the last matches. handle identifies the text in which
// read_tool_output finds them again. ok is false if result has too much other text, or no match.
func ShortenSearch(result, grep, handle string, limit int) (shortened string, ok bool) {
	header, body, _ := strings.Cut(result, "\n")
	var labels, lines []string
	var notes strings.Builder
	for line := range strings.Lines(body) {
		switch label := entryLabel.FindStringSubmatch(line); {
		case label == nil:
			notes.WriteString(line)
		case label[1] == ":":
			labels = append(labels, label[0])
			lines = append(lines, strings.TrimSuffix(line[len(label[0]):], "\n"))
		}
	}
	pattern, err := Compile(grep)
	if err != nil || len(lines) == 0 || len(header)+notes.Len() > max(limit, maxMatchBytes) {
		return "", false
	}

	var kept strings.Builder
	count := 0
	width := fairWidth(labels, lines, limit)
	for i, line := range lines {
		entry := labels[i] + aroundMatch(line, pattern, width) + "\n"
		if width == minMatchBytes && kept.Len()+len(entry) > limit {
			break
		}
		kept.WriteString(entry)
		count++
	}
	omitted := "the lines and words around the matches are"
	if count < len(lines) {
		omitted = fmt.Sprintf("the last %d of %d matching lines are", len(lines)-count, len(lines))
	}
	return fmt.Sprintf("%s\n[%s left out here; %s with handle %q finds them again with grep]\n%s%s",
		header, omitted, narrow.ReadToolOutput, handle, kept.String(), notes.String()), true
}

// fairWidth returns how many bytes of each line can be shown, so that all lines and their labels together fit in limit.
// The result is at least minMatchBytes, even if the lines then do not fit.
func fairWidth(labels, lines []string, limit int) int {
	const ellipsesAndLineBreak = len("……\n")
	width := maxLineBytes
	for ; width > minMatchBytes; width = width * 7 / 8 {
		size := 0
		for i, line := range lines {
			size += len(labels[i]) + min(len(line), width) + ellipsesAndLineBreak
		}
		if size <= limit {
			return width
		}
	}
	return minMatchBytes
}

// aroundMatch returns about width bytes of a line that include its first match, after the marks that apply to them.
func aroundMatch(line string, pattern *Pattern, width int) string {
	if len(line) <= width {
		return line
	}
	from := 0
	if match := pattern.first.FindStringIndex(line); match != nil && match[1] > width*2/3 {
		from = RuneStart(line, max(0, min(match[0]-width/4, len(line)-width)))
	}
	shown := part{from: from, to: RuneStart(line, from+width)}
	return new(markTracker).before(line, from) + withEllipses(line, 0, len(line), shown)
}
