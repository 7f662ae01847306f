//go:build !linux

package bubblewrap

import (
	"context"
	"errors"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/sandbox"
)

var errUnsupported = errors.New("cannot run programs: the sandbox requires Linux")

// Findings reports that the sandbox requires Linux.
func (s *Sandbox) Findings(context.Context) []Finding {
	return []Finding{{What: "linux", Missing: true, Text: errUnsupported.Error(), cause: errUnsupported}}
}

func (s *Sandbox) run(context.Context, sandbox.Program, func(sandbox.Call)) (sandbox.Result, error) {
	return sandbox.Result{}, failure.New(failure.KindInternal, errUnsupported.Error(), errUnsupported)
}
