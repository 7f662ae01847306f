// Package storeext finds the optional interfaces of a journal store.
package storeext

import (
	"errors"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/journal"
)

// Find returns the first store in a chain of wrappers that implements T. A wrapper exposes the next
// store with an Unwrap method.
func Find[T any](store journal.Store) (T, bool) {
	for {
		found, ok := store.(T)
		wrapper, wraps := store.(interface{ Unwrap() journal.Store })
		if ok || !wraps {
			return found, ok
		}
		store = wrapper.Unwrap()
	}
}

// As is like [Find], but returns an error that names the feature and matches [errors.ErrUnsupported].
func As[T any](store journal.Store, feature string) (T, error) {
	found, ok := Find[T](store)
	if !ok {
		return found, failure.New(failure.KindInvalidArguments,
			"the journal store does not support "+feature+"; use the SQLite or PostgreSQL store", errors.ErrUnsupported)
	}
	return found, nil
}
