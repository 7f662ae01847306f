package output

import (
	"fmt"
	"strings"

	"github.com/psych-systems/psych-go/internal/core/excerpt"
)

const (
	// mostLines is how many lines one answer has at most.
	mostLines = 100
	// longestLine is how many bytes of a line are shown at once, and before is how
	// many of them stand in front of what matches.
	longestLine = 512
	before      = 128
	// work is how many bytes, times the instructions of the pattern, one search may
	// look at: what is beyond is searched when the model goes on.
	work = 1 << 26
)

// found is the lines that match.
type found struct {
	lines strings.Builder
	count int
	limit int
}

// add takes a line, unless there are enough. The first is always taken, so that
// whoever goes on comes to the end.
func (f *found) add(number, offset int, text string) bool {
	line := fmt.Sprintf("%d @%d: %s\n", number, offset, text)
	if f.count == mostLines || f.count > 0 && f.lines.Len()+len(line) > f.limit {
		return false
	}
	f.lines.WriteString(line)
	f.count++
	return true
}

// search answers a request with a pattern: each line that matches, with its
// number and its offset. Of a long line the parts are shown in which something
// matches, each with its own offset. A search that begins or ends within a line
// takes what it has of it for a line.
func search(whole string, start, limit int, pattern *pattern) string {
	lines := found{limit: limit}
	number := 1 + strings.Count(whole[:start], "\n")
	next, last := start, excerpt.RuneStart(whole, min(len(whole), start+work/pattern.instructions))
	for spent := 0; next < last && spent < work; {
		end, behind := lineEnd(whole, next)
		if behind > last {
			// It is left whole to the next search, unless it is one of those that are
			// too long for any, or this search has nothing else.
			if next > start && whole[next-1] == '\n' {
				break
			}
			end, behind = last, last
		}
		from, to, read := match(whole, next, end, pattern)
		spent += read * pattern.instructions
		if from >= 0 && !lines.add(number, from, shown(whole, next, from, to, end)) {
			break
		}
		if from >= 0 && to < end {
			next = to
			continue
		}
		next = behind
		if whole[next-1] == '\n' {
			number++
		}
	}
	return fmt.Sprintf("[%s between offset %d and %d of %d; %s]\n%s",
		matching(lines.count), start, next, len(whole), onward(whole, next), lines.lines.String())
}

// lineEnd is where the line at an offset ends, and where the next one begins.
func lineEnd(whole string, at int) (end, behind int) {
	newline := strings.IndexByte(whole[at:], '\n')
	if newline < 0 {
		return len(whole), len(whole)
	}
	end = at + newline
	if end > at && whole[end-1] == '\r' {
		end--
	}
	return end, at + newline + 1
}

// match is the part of a line that is to be shown, all of it where it is short,
// and how many bytes were looked at. from is negative where nothing matches.
func match(whole string, start, end int, pattern *pattern) (from, to, read int) {
	if end-start <= longestLine {
		if !pattern.MatchString(whole[start:end]) {
			return -1, -1, end - start
		}
		return start, end, end - start
	}
	reader := strings.NewReader(whole[start:end])
	place := pattern.FindReaderIndex(reader)
	read = end - start - reader.Len()
	if place == nil {
		return -1, -1, read
	}
	from = max(start, excerpt.RuneStart(whole, start+max(0, place[0]-before)))
	to = min(end, excerpt.RuneStart(whole, from+longestLine))
	return from, to, read
}

// shown is a part of a line, marked where there is more of it.
func shown(whole string, start, from, to, end int) string {
	text := whole[from:to]
	if from > start {
		text = "…" + text
	}
	if to < end {
		text += "…"
	}
	return text
}

func matching(lines int) string {
	switch lines {
	case 0:
		return "no line matches"
	case 1:
		return "1 line, with its number and @offset, matches"
	default:
		return fmt.Sprintf("%d lines, each with its number and @offset, match", lines)
	}
}
