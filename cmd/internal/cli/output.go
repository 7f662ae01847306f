package cli

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"go.uber.org/zap/zapcore"

	"github.com/psych-systems/psych-go/cmd/internal/terminal"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/plainjson"
	"github.com/psych-systems/psych-go/internal/base/visible"
	"github.com/psych-systems/psych-go/internal/base/yamlinput"
)

// output wraps standard output and remembers write errors. A command whose output could not be written has
// failed.
type output struct {
	io.Writer
	// writeErr is the first write error.
	writeErr error
}

// Write implements [io.Writer].
func (o *output) Write(text []byte) (int, error) {
	n, err := o.Writer.Write(text)
	if o.writeErr == nil {
		o.writeErr = err
	}
	return n, err
}

// Unwrap returns the underlying writer, for terminal detection.
func (o *output) Unwrap() io.Writer { return o.Writer }

// check returns the error that a command should fail with. That is the command's own error, unless writing the
// output failed and err is nil or wraps the write error.
func (o *output) check(err error) error {
	if o.writeErr != nil && (err == nil || errors.Is(err, o.writeErr)) {
		return &workError{fmt.Errorf("cannot write to standard output")}
	}
	return err
}

// printJSON writes a value as one line of JSON to standard output, with invisible characters escaped.
func (p *program) printJSON(value any) error {
	line, err := plainjson.Marshal(value)
	if err == nil {
		_, err = p.out.Write(visible.JSON(append(line, '\n')))
	}
	if err != nil {
		return failure.New(failure.KindInternal, "cannot write to standard output", err)
	}
	return nil
}

// printError prints an error as one line, or as one line per problem if it lists several of a file.
func (p *program) printError(err error) {
	lines := []string{err.Error()}
	if errors.Is(err, yamlinput.ErrSeveral) {
		lines = strings.Split(err.Error(), "\n")
	}
	for _, line := range lines {
		p.printMessage(zapcore.ErrorLevel, "", line)
	}
}

// note prints an informational message to standard error.
func (p *program) note(format string, args ...any) {
	p.printMessage(zapcore.InfoLevel, "note: ", fmt.Sprintf(format, args...))
}

// printMessage prints one of the command's own messages to standard error, whatever --log-level is. With --log-json it is a
// log entry of the given level, so that a collector can parse every line. Otherwise it is a line that starts with label.
func (p *program) printMessage(level zapcore.Level, label, message string) {
	if p.logJSON {
		p.newLogger(level).Log(level, message)
		return
	}
	fmt.Fprintf(p.err, "runtime: %s%s\n", label, terminal.Printable(message))
}
