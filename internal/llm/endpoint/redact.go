package endpoint

import (
	"errors"
	"net/url"
	"slices"
	"strings"
	"unicode"

	"github.com/psych-systems/psych-go/internal/base/truncate"
	"github.com/psych-systems/psych-go/internal/llm/provider"
)

const (
	redacted = "[redacted]"
	// minPrivate is the minimum length, in bytes, of a header or query value that is redacted from errors. Replacing
	// every "1" or "true" would garble the message.
	minPrivate = 6
	// keyFragment is how many of an API key's first or last characters a word must contain to be redacted. Providers
	// quote about that much of a rejected key, as in "sk-a***wxyz".
	keyFragment = 4
)

// privateValues returns the strings to redact from errors: the base URL's query, each value in it, and each configured
// header value. They are sorted longest first, so that a value is redacted before any value that is a part of it.
func privateValues(query string, headers map[string]string) []string {
	values := []string{query}
	for pair := range strings.SplitSeq(query, "&") {
		_, value, _ := strings.Cut(pair, "=")
		decoded, _ := url.QueryUnescape(value) // "" if it is malformed
		values = append(values, value, decoded)
	}
	for _, value := range headers {
		values = append(values, value, strings.TrimPrefix(value, "Bearer "))
	}
	values = slices.DeleteFunc(values, func(value string) bool { return len(value) < minPrivate })
	slices.SortFunc(values, func(a, b string) int { return len(b) - len(a) })
	return values
}

// redact removes secrets from the provider's text in a fault and shortens it to one line.
func (e *Endpoint) redact(fault *Fault, key string) {
	text := e.withoutSecrets(fault.Said, key)
	if rejection, ok := errors.AsType[*provider.Rejection](fault.Cause); ok {
		if rejection.Class == provider.Denied || rejection.Class == provider.Stopped {
			text = withoutKeyFragments(text, key)
		}
		// Other code classifies the rejection by matching its message against known phrases. Local servers are often
		// given a dummy key such as "x", and redacting every "x" would make the message unrecognizable. So do not
		// redact a very short key here.
		if len(key) < keyFragment {
			key = ""
		}
		rejection.Message = e.withoutSecrets(rejection.Message, key)
		rejection.Param = e.withoutSecrets(rejection.Param, key)
	}
	fault.Said = truncate.Marked(strings.TrimRight(text, ".: "), maxMessageRunes)
}

func (e *Endpoint) withoutSecrets(text, key string) string {
	text = strings.ToValidUTF8(text, "")
	if key != "" {
		text = strings.ReplaceAll(text, key, redacted)
	}
	for _, value := range e.private {
		text = strings.ReplaceAll(text, value, redacted)
	}
	return strings.Join(strings.FieldsFunc(text, func(r rune) bool { return unicode.IsSpace(r) || unicode.IsControl(r) }), " ")
}

// withoutKeyFragments redacts words that quote a part of key, such as "sk-ab***wxyz".
func withoutKeyFragments(text, key string) string {
	words := strings.Fields(text)
	for i, word := range words {
		if strings.Contains(word, "**") || quotesKey(word, key) {
			words[i] = redacted
		}
	}
	return strings.Join(words, " ")
}

// quotesKey reports whether word contains the first or the last keyFragment bytes of key.
func quotesKey(word, key string) bool {
	if len(key) < keyFragment {
		return false
	}
	return strings.Contains(word, key[:keyFragment]) || strings.Contains(word, key[len(key)-keyFragment:])
}
