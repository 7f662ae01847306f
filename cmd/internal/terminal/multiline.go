package terminal

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/psych-systems/psych-go/internal/base/visible"
)

// Each row of a multi-line text starts with a margin. The text comes from a model, and could otherwise imitate a line
// of the transcript or the prompt.
const (
	lineMargin = "| "
	// wrapMargin starts a row that continues a long line.
	wrapMargin = "+ "
)

// minTextColumns keeps a text readable on a very narrow terminal.
const minTextColumns = 8

// jsonString matches a string in compact JSON, and the colon after it if it is a key.
var jsonString = regexp.MustCompile(`"(?:[^"\\]|\\.)*":?`)

// splitTexts formats a call's arguments as one line, in which a placeholder such as <text 1> replaces each string value
// that has several lines. It also returns those values. A placeholder is not JSON, so no argument looks like one.
func splitTexts(arguments []byte) (line string, texts []string) {
	line = visible.Arguments(arguments)
	if !json.Valid(arguments) {
		return line, nil
	}
	line = jsonString.ReplaceAllStringFunc(line, func(literal string) string {
		var text string
		isValue := json.Unmarshal([]byte(literal), &text) == nil
		hasSeveralLines := strings.Contains(strings.Trim(text, "\n"), "\n")
		// Decoding turns half of a surrogate pair into U+FFFD, which would hide what is sent.
		if !isValue || !hasSeveralLines || strings.ContainsRune(text, utf8.RuneError) {
			return literal
		}
		texts = append(texts, text)
		return placeholder(len(texts))
	})
	return line, texts
}

func placeholder(number int) string { return fmt.Sprintf("<text %d>", number) }

// textBlocks formats the texts from [splitTexts] completely, with hidden characters escaped. It wraps long lines
// itself, because a row that the terminal wraps would have no margin.
func (s *Transcript) textBlocks(texts []string) (rows []string) {
	columns := max(s.textWidth()-len(lineMargin), minTextColumns)
	for i, text := range texts {
		rows = append(rows, indent+placeholder(i+1))
		for line := range strings.SplitSeq(visible.Lines(text), "\n") {
			margin := lineMargin
			for {
				end := rowEnd(line, columns)
				rows = append(rows, indent+s.paint.dim(margin)+line[:end])
				line = line[end:]
				if line == "" {
					break
				}
				margin = wrapMargin
			}
		}
	}
	return rows
}

// rowEnd returns the length in bytes of a line's first row, which ends after a space if possible.
func rowEnd(line string, columns int) int {
	end := fitColumns(line, columns)
	if space := strings.LastIndexByte(line[:end], ' '); end < len(line) && space > 0 {
		return space + 1
	}
	return end
}
