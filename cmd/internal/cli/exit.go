package cli

import (
	"errors"

	"github.com/psych-systems/psych-go/cmd/internal/terminal"
	"github.com/psych-systems/psych-go/failure"
)

// The exit codes.
const (
	exitDone        = 0
	exitFailed      = 1
	exitUsage       = 2
	exitSuspended   = 3
	exitInterrupted = 130
)

// workError marks an error that occurred while a command was doing its work. Whatever its kind, it does not
// mean that the command line, the Spec or the configuration is invalid.
type workError struct{ cause error }

func (f *workError) Error() string { return f.cause.Error() }

func (f *workError) Unwrap() error { return f.cause }

// suspendedError reports a Run that is suspended until a decision is made.
type suspendedError struct{ message string }

func (s *suspendedError) Error() string { return s.message }

// exitCode returns the exit code for an error. Errors that are not a failure.Failure come from the
// command-line parser.
func exitCode(err error) int {
	if err == nil {
		return exitDone
	}
	if _, waits := errors.AsType[*suspendedError](err); waits {
		return exitSuspended
	}
	if errors.Is(err, terminal.ErrInterrupted) {
		return exitInterrupted
	}
	if _, marked := errors.AsType[*workError](err); marked {
		return exitFailed
	}
	if found, ok := errors.AsType[failure.Failure](err); ok && found.Kind() != failure.KindSpecInvalid {
		return exitFailed
	}
	return exitUsage
}

// usageError returns an error in the user's command line or files.
func usageError(message string, cause error) error {
	return failure.New(failure.KindSpecInvalid, message, cause)
}
