package oauth

import (
	"encoding/base64"
	"net/url"
	"strings"
	"unicode"

	"github.com/psych-systems/psych-go/internal/base/truncate"
	"github.com/psych-systems/psych-go/secret"
)

const (
	// maxServerText limits, in runes, the server text quoted in an error message.
	maxServerText = 200
	// maxShownURL limits, in runes, a URL in an error message.
	maxShownURL = 300
	maxCode     = 64
)

// excerpt makes untrusted text safe for an error message: one line of at most limit runes, without control
// characters, formatting characters or dangling punctuation.
func excerpt(text string, limit int) string {
	cleaned := strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return ' '
		}
		return r
	}, strings.ToValidUTF8(text, "?"))
	return truncate.Line(strings.Join(strings.Fields(cleaned), " "), limit)
}

// redact removes secrets from a server's text, in every encoding that a request may have used. Call it before
// truncating, which could leave part of a secret.
func redact(text string, secrets []secret.Text) string {
	for _, sensitive := range secrets {
		value := sensitive.Reveal()
		if value == "" {
			continue
		}
		for _, form := range []string{value, url.QueryEscape(value), url.PathEscape(value), base64.StdEncoding.EncodeToString([]byte(value))} {
			text = strings.ReplaceAll(text, form, "[redacted]")
		}
	}
	return text
}

// codeOf sanitizes an error code for display and comparison. RFC 6749 section 5.2 allows printable ASCII
// without quotes and backslashes.
func codeOf(text string, secrets []secret.Text) string {
	text = strings.Map(func(r rune) rune {
		if r <= ' ' || r > '~' || r == '"' || r == '\\' {
			return -1
		}
		return r
	}, redact(text, secrets))
	return strings.TrimRight(text[:min(len(text), maxCode)], ":")
}
