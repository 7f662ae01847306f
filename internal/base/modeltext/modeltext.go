// Package modeltext gives an error a second message, which a model reads.
//
// An operator needs to know which setting has stopped a call. A model cannot change settings, and may repeat their names
// to the user. It needs to know only what happened, and what it can do next.
package modeltext

import "errors"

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
