package excerpt

import (
	"cmp"
	"fmt"
	"strings"
	"unicode/utf8"
)

// A model notices that a text was truncated, but a program would compute a wrong result from the rest, and parse our notice
// as one more row. So a program gets all the text that it has requested, or an error.

// MaxProgramBytes limits the text that one call returns to a program.
const MaxProgramBytes = 16 << 20

// ForProgram returns the part of text that a program has requested: the matches of grep, or a range if that is "". It ignores
// query.Pattern, and a query.Limit of 0 selects everything.
func ForProgram(text, grep string, query Query) (_ string, err error) {
	if query.Start > len(text) {
		return "", fmt.Errorf("offset %d is past the end, which is at byte %d", query.Start, len(text))
	}
	if grep == "" {
		return wholeRange(text, query.Start, query.Limit)
	}
	query.Start = RuneStart(text, query.Start)
	query.Pattern, err = Compile(grep)
	if err != nil {
		return "", err
	}
	return allMatches(text, query)
}

// wholeRange returns limit bytes of text from the offset start on, or all of them if limit is 0. A character belongs to
// the range that has its first byte, so consecutive ranges add up to the text.
func wholeRange(text string, start, limit int) (string, error) {
	end := len(text)
	if limit > 0 && limit < end-start {
		end = start + limit
	}
	if end-start > MaxProgramBytes {
		return "", fmt.Errorf("the text has %d bytes, and one call returns at most %d; read it in parts with offset and limit", len(text), MaxProgramBytes)
	}
	return strings.Clone(text[nextRuneStart(text, start):nextRuneStart(text, end)]), nil // a substring would keep all of text in memory
}

func nextRuneStart(text string, at int) int {
	for at < len(text) && !utf8.RuneStart(text[at]) {
		at++
	}
	return at
}

// allMatches is like [Search], but returns any number of matches, and whole lines. If query.Limit is 0, it fails
// unless it can search all the text.
func allMatches(text string, query Query) (string, error) {
	wantsAll := query.Limit == 0 || query.Limit > MaxProgramBytes
	query.Limit = min(cmp.Or(query.Limit, MaxProgramBytes), MaxProgramBytes)
	query.whole = true
	result, next := searchFrom(text, query)
	if wantsAll && next < len(text) {
		return "", fmt.Errorf("one search covers only %d of the text's %d bytes; read the text without grep, and search it with the module re", next, len(text))
	}
	return result, nil
}
