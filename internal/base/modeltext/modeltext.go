// Package modeltext gives an error a second message, which a model reads.
//
// An operator needs to know which setting has stopped a call. A model cannot change settings, and may repeat their names
// to the user. It needs to know only what happened, and what it can do next.
package modeltext

import (
	"errors"
	"regexp"
)

type worded struct {
	error
	text string
}

func (w worded) Unwrap() error { return w.error }

// With returns an error that wraps err and has the same message. [Of] returns text for it.
func With(err error, text string) error { return worded{err, text} }

// Of returns the text that [With] gave to err or to one of its causes, and reports whether there is one.
func Of(err error) (string, bool) {
	found, ok := errors.AsType[worded](err)
	return found.text, ok
}

// Errors that cross the pool keep only their message, so [With] cannot help there. These match how such messages name a
// setting: in a clause of advice for the operator, in parentheses, or as a noun.
const setting = `\b(egress\.(allow_cidrs|allow_http|allow_hosts|deny_hosts)|timeouts\.(call|connect|idle)|catalogue\.max_response_bytes|` +
	`serve\.(processes|memory_bytes)|limits\.(deadline|max_tokens|max_cost))\b`

var (
	advice = regexp.MustCompile(`(; |\. The limit )([^;.]|\.\S)*(` + setting + `|egress: \{|in the Spec)[^;]*| \(` + setting + `\)| \(process or tenant\)`)
	limit  = regexp.MustCompile(`reached ` + setting)
	noun   = regexp.MustCompile(setting)
)

// WithoutSettings returns one of the runtime's own error messages without the names of settings and the advice on them. For
// example, "the connection timed out; the limit is timeouts.connect" becomes "the connection timed out".
func WithoutSettings(message string) string {
	message = advice.ReplaceAllString(message, "")
	message = limit.ReplaceAllString(message, "reached its limit")
	return noun.ReplaceAllString(message, "the configuration")
}
