package psych

import (
	"context"
	"errors"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
)

// blameContext corrects the error of an operation that its context interrupted. The store reports the interruption as
// its own failure, and some drivers do not wrap the context's error. blameContext leaves an error with another
// explanation, such as an invalid Spec, unchanged.
func blameContext(ctx context.Context, err error) error {
	ended := ctx.Err()
	found, typed := errors.AsType[failure.Failure](err)
	if ended == nil || !typed {
		return err
	}
	cause := errors.Join(ended, context.Cause(ctx), err)
	switch kind := found.Kind(); {
	case kind == failure.KindInternal && errors.Is(ended, context.DeadlineExceeded):
		return failure.New(failure.KindDeadlineExceeded, "the request timed out", cause)
	case kind == failure.KindInternal:
		return failure.New(failure.KindCancelled, "the request was cancelled", cause)
	case kind == failure.KindCancelled && !errors.Is(err, ended):
		return failure.New(kind, err.Error(), cause)
	default:
		return err
	}
}

// checkContext returns an error if ctx is already done. A store may complete a write without looking at its context, so
// a method that queues a Run checks first.
func checkContext(ctx context.Context) error {
	if ctx.Err() == nil {
		return nil
	}
	return blameContext(ctx, runstore.Failure(ctx.Err()))
}
