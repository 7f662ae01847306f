package scheduler

import (
	"errors"
	"fmt"

	"github.com/psych-systems/psych-go/failure"
)

// ErrClosed is returned for requests to a closed runtime.
var ErrClosed error = failure.New(failure.KindCancelled, "this runtime is closed", nil)

var (
	errTenantFull error = failure.New(failure.KindBusy, "the tenant has reached its limit of concurrent Runs and calls, or its share of memory; try again later", nil)
	errHandedOver error = failure.New(failure.KindCancelled, "the runtime stopped before the run finished; the run continues when another process claims it", nil)
	errStopped    error = failure.New(failure.KindCancelled, "the runtime stopped before the run finished", nil)
	errPanicked   error = failure.New(failure.KindInternal, "the scheduler failed while handling the request", nil)
)

// StoreFailure gives an error of a journal store a failure kind, unless it has one.
func StoreFailure(err error) error {
	if _, typed := errors.AsType[failure.Failure](err); typed || err == nil {
		return err
	}
	return failure.New(failure.KindInternal, fmt.Sprintf("the journal cannot be used: %v", err), err)
}

// busyError reports a Run whose owner is, or may be, alive.
type busyError struct{ id string }

func (b *busyError) Error() string { return "another process is executing run " + b.id }

// Kind is [failure.KindBusy].
func (*busyError) Kind() failure.Kind { return failure.KindBusy }

// Unwrap returns nil.
func (*busyError) Unwrap() error { return nil }
