package sandbox_test

import (
	"context"
	"net"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/internal/testutil/venv"
	"github.com/psych-systems/psych-go/sandbox"
)

// The tests of package bubblewrap use the system's Python, but a host may have a newer one. That need not be under /usr here,
// so the interpreter runs without isolation.
func TestInterpreter_RunsOnTheCurrentPython(t *testing.T) {
	python := venv.CurrentInterpreter(t)
	pair, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	testfail.On(t, err)
	ours := os.NewFile(uintptr(pair[0]), "host")
	defer ours.Close()
	theirs := os.NewFile(uintptr(pair[1]), "interpreter")
	defer theirs.Close()
	conn, err := net.FileConn(ours)
	testfail.On(t, err)

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	command := exec.CommandContext(ctx, python, "-s", "-S", "-B", "-X", "utf8", "-c", sandbox.Interpreter)
	command.Dir = t.TempDir()
	command.Env = []string{"HOME=" + command.Dir}
	command.ExtraFiles = []*os.File{theirs, 40: theirs} // descriptors 3 and 43, of which the interpreter must close the second
	defer func() {
		cancel()
		_ = command.Wait()
	}()
	testfail.On(t, command.Start())
	testfail.On(t, theirs.Close())

	code := strings.Join([]string{
		"import os",
		"async def nested(): return asyncio.run(a())",
		"[await nested(), os.path.lexists('/proc/self/fd/43')]",
	}, "\n")
	program := sandbox.Program{Code: code, Bindings: []string{"a"}}
	result, err := sandbox.ConverseWithFiles(ctx, conn, program, sandbox.Limits{}.WithDefaults(), func(call sandbox.Call) {
		call.Answer(sandbox.Answer{Text: call.Name})
	})
	if err != nil || string(result.Value) != `["a",false]` {
		t.Errorf("result %+v, error %v", result, err)
	}
}
