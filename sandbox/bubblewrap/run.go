//go:build linux

package bubblewrap

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/sandbox"
)

func (s *Sandbox) run(ctx context.Context, program sandbox.Program, ask func(sandbox.Call)) (sandbox.Result, error) {
	mounted, err := newMounts(ctx, program.Files, s.options.Limits)
	if err != nil {
		return sandbox.Result{}, setupError(err)
	}
	defer mounted.release()
	running, err := s.start(program, mounted)
	if err != nil {
		return sandbox.Result{}, setupError(err)
	}
	unwatch := running.watch(ctx, s.options.Limits)
	result, err := sandbox.ConverseWithFiles(ctx, running.conn, program, s.options.Limits, ask)
	gone, died := errors.AsType[*sandbox.Gone](err)
	if !died || !running.exitsWithin(exitGrace) {
		running.kill("")
	}
	exit := running.wait()
	unwatch()
	limit := running.reason()
	if limit == "" && running.output.Load() > s.options.Limits.Output {
		limit = sandbox.LimitOutput // the last output was read after the program exited
	}
	if absent, ok := errors.AsType[*sandbox.Absent](err); ok && limit == "" {
		return sandbox.Result{}, setupError(fmt.Errorf("%w: %s", absent, cmp.Or(firstLine(running.stderr.String()), exit)))
	}
	if err != nil && !died && limit == "" {
		return sandbox.Result{}, err // one of its files could not be read
	}
	if died {
		result.Died = gone.Error()
	}
	result.Stdout = running.stdout.String()
	result.Stderr = running.stderr.String()
	return completeResult(result, limit, exit, s.options.Limits), nil
}

// exitGrace is how long to wait for the exit status and output of an interpreter that disconnected.
const exitGrace = time.Second

// completeResult adds to result the exceeded limit or the exit status, which the sandbox protocol does not
// report.
func completeResult(result sandbox.Result, limit sandbox.Limit, exit string, limits sandbox.Limits) sandbox.Result {
	outputBytes := int64(len(result.Stdout) + len(result.Stderr) + len(result.Value) + len(result.Traceback))
	switch {
	case limit != "":
		result.Limit = limit
	case result.Died != "" && exit == exitCPU:
		result.Limit = sandbox.LimitCPU
	case result.Died != "" && exit != "":
		result.Died += " (" + exit + ")"
	case outputBytes > limits.Output:
		result.Limit = sandbox.LimitOutput
	}
	if result.Limit == sandbox.LimitOutput && outputBytes > limits.Output {
		result.Value = nil
		result.Traceback = ""
	}
	if result.Limit != "" {
		result.Died = ""
	}
	return result
}

func setupError(err error) error {
	return unavailable(failure.KindInternal, fmt.Sprintf("cannot create the sandbox: %v", err), err)
}

func firstLine(text string) string {
	line, _, _ := strings.Cut(strings.TrimSpace(text), "\n")
	return line
}

// asRoot reports whether this process is root, and so can run programs as another user.
func asRoot() bool { return os.Geteuid() == 0 }
