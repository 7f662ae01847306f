// Package panics logs the recovered panics of the embedding program's tools, callbacks and ports in one format.
//
// Some of the functions that recover implement a released interface and have no logger, so a context can carry one.
package panics

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"

	"github.com/asynkron/protoactor-go/extensions"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/failure"
)

// ErrDidNotReturn is the cause of a [Failure].
var ErrDidNotReturn = errors.New("the function did not return")

// Failure returns the error for a function that panicked with value. Its message omits the value, which may hold
// anything, because a model or an API client may read it.
func Failure(value any) error {
	return failure.New(failure.KindInternal, "an internal error occurred", fmt.Errorf("%w: panic: %s", ErrDidNotReturn, describe(value)))
}

// Log writes one entry with the value and the stack of a panic. Call it in the deferred function that recovered the
// value, because the stack still shows the origin there. A nil value stands for [runtime.Goexit]. logger may be nil.
func Log(logger *zap.Logger, message string, value any, fields ...zap.Field) {
	if logger == nil {
		return
	}
	details := []zap.Field{zap.String("reason", describe(value)), zap.StackSkip("stack", 1)}
	logger.Error(message, slices.Concat(fields, details)...)
}

// Redact returns the value to log for the panic of a function that handles tokens, which the value may quote. It keeps
// an error of the Go runtime, such as a nil dereference. Of any other value it keeps only the type.
func Redact(value any) any {
	if _, fromRuntime := value.(runtime.Error); fromRuntime {
		return value
	}
	return fmt.Sprintf("a value of type %T, which is omitted because it may contain a secret", value)
}

// Recover must be deferred. It logs a panic and stores its [Failure] in *err. logger and err may be nil.
//
// The embedding program cannot recover on a goroutine or timer that the runtime starts, so a panic of its store or
// callback would end the process. Recover in the step whose error is already handled, and not at the top of the goroutine,
// so that a loop continues and a waiter gets its response. Such a step may handle tokens, so the value is redacted.
func Recover(logger *zap.Logger, err *error) {
	value := recover()
	if value == nil {
		return
	}
	value = Redact(value)
	Log(logger, "a background job panicked", value)
	if err != nil {
		*err = Failure(value)
	}
}

// Call returns the results of step, or an error if it panics; see [Recover].
func Call[T any](logger *zap.Logger, step func() (T, error)) (_ T, err error) {
	defer Recover(logger, &err)
	return step()
}

// Do is like [Call], for a step that returns only an error.
func Do(logger *zap.Logger, step func() error) (err error) {
	defer Recover(logger, &err)
	return step()
}

func describe(value any) string {
	if value == nil {
		return "runtime.Goexit was called"
	}
	return fmt.Sprint(value)
}

type destinationKey struct{}

// destination is a logger, and a field that identifies the work of a context.
type destination struct {
	logger *zap.Logger
	owner  zap.Field
}

// WithLogger returns a context for which [LogTo] writes to logger, and adds the field owner to each entry.
func WithLogger(ctx context.Context, logger *zap.Logger, owner zap.Field) context.Context {
	return context.WithValue(ctx, destinationKey{}, &destination{logger: logger, owner: owner})
}

// LoggerFrom returns the logger of a context, or nil if it has none; see [WithLogger].
func LoggerFrom(ctx context.Context) *zap.Logger {
	logging, ok := ctx.Value(destinationKey{}).(*destination)
	if !ok || logging.logger == nil {
		return nil
	}
	return logging.logger.WithLazy(logging.owner)
}

// LogTo is like [Log], with the logger of a context. It does nothing if the context has none.
func LogTo(ctx context.Context, message string, value any, fields ...zap.Field) {
	Log(LoggerFrom(ctx), message, value, fields...)
}

var extensionID = extensions.NextExtensionID()

// extension holds the logger of an actor system.
type extension struct{ logger *zap.Logger }

// ExtensionID implements [extensions.Extension].
func (extension) ExtensionID() extensions.ExtensionID { return extensionID }

// Register stores the logger for the panics of an actor system's background jobs.
func Register(system *extensions.Extensions, logger *zap.Logger) { system.Register(extension{logger}) }

// LoggerOf returns the logger that was passed to [Register], or nil.
func LoggerOf(system *extensions.Extensions) *zap.Logger {
	found, _ := system.Get(extensionID).(extension)
	return found.logger
}
