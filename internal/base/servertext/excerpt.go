// Package servertext prepares an untrusted server's text for use in messages.
package servertext

import (
	"strings"
	"unicode"
)

// Excerpt returns text as one line of at most limit runes, without control characters.
func Excerpt(text string, limit int) string {
	// What is cut here could be space alone only in a text that is of no use.
	cut := len(text) > 8*limit
	if cut {
		text = text[:8*limit]
	}
	cleaned := strings.Map(func(r rune) rune {
		if unicode.IsControl(r) || r == '\u2028' || r == '\u2029' {
			return ' '
		}
		return r
	}, strings.ToValidUTF8(text, "\uFFFD"))
	runes := []rune(strings.Join(strings.Fields(cleaned), " "))
	if cut || len(runes) > limit {
		return string(runes[:min(len(runes), limit)]) + "…"
	}
	return strings.TrimRight(string(runes), ": ")
}
