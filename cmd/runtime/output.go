package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/app/terminal"
)

// output is standard output, which may be full or gone: a command that could not
// say what it did has not succeeded.
type output struct {
	io.Writer
	// lost is the first write that failed.
	lost error
}

// Write implements [io.Writer].
func (o *output) Write(text []byte) (int, error) {
	n, err := o.Writer.Write(text)
	if o.lost == nil {
		o.lost = err
	}
	return n, err
}

// Unwrap returns the underlying writer, for terminal detection.
func (o *output) Unwrap() io.Writer { return o.Writer }

// verdict is a command's error, or that its output was lost.
func (o *output) verdict(err error) error {
	if o.lost != nil && (err == nil || errors.Is(err, o.lost)) {
		return &failed{fmt.Errorf("cannot write to standard output")}
	}
	return err
}

// printJSON writes one value as one line of JSON on standard output, with nothing that
// steers a terminal or reorders a line.
func (p *program) printJSON(value any) error {
	var line bytes.Buffer
	encoder := json.NewEncoder(&line)
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(value)
	if err == nil {
		_, err = p.out.Write(terminal.EscapeJSON(line.Bytes()))
	}
	if err != nil {
		return failure.New(failure.KindInternal, "cannot write to standard output", err)
	}
	return nil
}

// note tells something on standard error that is no failure.
func (p *program) note(format string, args ...any) {
	fmt.Fprintf(p.err, "runtime: note: %s\n", terminal.Printable(fmt.Sprintf(format, args...)))
}
