// Package modeltext gives an error a second message, which a model reads.
//
// An operator needs to know which setting has stopped a call. A model cannot change settings, and may repeat their names
// to the user. It needs to know only what happened, and what it can do next.
//
// The code that creates an error supplies both wordings. Code that quotes an error's message in a longer one need only keep
// that error as a cause, or use [Quoting].
package modeltext

import (
	"strings"

	"github.com/psych-systems/psych-go/failure"
)

// VerifyFirst is the end of the error message for a call whose outcome is unknown. Stored conversations contain it, and it
// identifies those results, so it must not change.
const VerifyFirst = "it may have taken effect, verify before repeating it"

// worded is a link in a chain of errors. Wherever the messages above it contain phrase, a model reads text instead.
type worded struct {
	phrase, text string
	cause        error
}

func (w *worded) Error() string { return w.phrase }

func (w *worded) Unwrap() error { return w.cause }

// With returns an error that wraps err and has the same message. [Of] returns text for it.
func With(err error, text string) error { return Cause(err.Error(), text, err) }

// Cause returns an error to use as the cause of another error. Where that other error's message contains phrase, a model
// reads text instead. The result wraps cause, which may be nil. If phrase and text are the same, Cause returns cause
// itself.
func Cause(phrase, text string, cause error) error {
	if phrase == text {
		return cause
	}
	return &worded{phrase: phrase, text: text, cause: cause}
}

// Quoting returns the cause for an error that contains the message of quoted, but must not wrap it.
func Quoting(quoted, cause error) error { return Cause(quoted.Error(), Of(quoted), cause) }

// Underlying returns the cause that was passed to [Cause], given its result.
func Underlying(cause error) error {
	if link, ok := cause.(*worded); ok { //nolint:errorlint // only the first link matters
		return Underlying(link.cause)
	}
	return cause
}

// Failure returns a failure whose message is what followed by advice. A model reads only what.
func Failure(kind failure.Kind, what, advice string, cause error) failure.Failure {
	return failure.New(kind, what+advice, Cause(what+advice, what, cause))
}

// Of returns the message of err as a model reads it.
func Of(err error) string { return reword(err.Error(), err) }

// reword applies the wordings in the tree of err to message, the outermost first.
func reword(message string, err error) string {
	switch link := err.(type) { //nolint:errorlint // this visits each link itself
	case *worded:
		return reword(strings.ReplaceAll(message, link.phrase, link.text), link.cause)
	case interface{ Unwrap() error }:
		return reword(message, link.Unwrap())
	case interface{ Unwrap() []error }:
		for _, cause := range link.Unwrap() {
			message = reword(message, cause)
		}
	}
	return message
}
