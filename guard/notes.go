package guard

import (
	"fmt"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/truncate"
)

const (
	// maxReasonChars limits the tool's error text in a note.
	maxReasonChars = 200
	// maxNameChars limits a tool name in a note, because the model may invent one.
	maxNameChars = 80
)

// withheldNote tells the model why a tool is withheld. Notes are regenerated on replay, so the
// wording for existing rules must not change.
func (r Rules) withheldNote(name string, s *streak) string {
	if s.onlyCall {
		return fmt.Sprintf("%s failed %d times in a row with these arguments, so that call is withheld for the rest of this run. "+
			"Correct the arguments, use another tool, or explain what cannot be done. Last error: %s", name, s.failures, s.reason)
	}
	if r != CountAll {
		return fmt.Sprintf("%s failed %d times in a row and is withheld for the rest of this run. Use another tool, "+
			"or explain what cannot be done. Last error: %s", name, s.failures, s.reason)
	}
	return fmt.Sprintf("%s failed %d times in a row and is withheld for the rest of this run, so do not call it again but use "+
		"another tool, or say what cannot be done; the last failure was: %s", name, s.failures, s.reason)
}

// repeatNote tells the model that it repeats a call.
func (r Rules) repeatNote(name string, times int) string {
	if r != CountAll {
		return fmt.Sprintf("%s was called %d times in a row with the same arguments and returned the same result. "+
			"Use this result, change the arguments, or try another approach.", truncate.Fit(name, maxNameChars), times)
	}
	return fmt.Sprintf("%s was called %d times in a row with the same arguments and answered the same each time; use this answer, "+
		"call it with other arguments, or go on in another way", truncate.Fit(name, maxNameChars), times)
}

// oneLine shortens a tool's error text to one line.
func oneLine(text string) string {
	text = strings.ToValidUTF8(truncate.Bytes(text, 16*maxReasonChars), "")
	line := strings.TrimRight(truncate.Fit(strings.Join(strings.Fields(text), " "), maxReasonChars), " .:;,")
	if line == "" {
		return "it did not say why"
	}
	return line
}
