package runstore

import (
	"errors"
	"fmt"
	"time"

	"github.com/psych-systems/psych-go/failure"
)

// Timeout limits one store operation outside a Run actor.
const Timeout = 30 * time.Second

// ErrClosed is returned for requests to a closed runtime.
var ErrClosed error = failure.New(failure.KindCancelled, "this runtime is closed", nil)

// Failure wraps an error from a journal store so that it has a [failure.Kind], unless it already has one.
func Failure(err error) error {
	if _, typed := errors.AsType[failure.Failure](err); typed || err == nil {
		return err
	}
	return failure.New(failure.KindInternal, fmt.Sprintf("the journal cannot be used: %v", err), err)
}
