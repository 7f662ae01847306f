package bench_test

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"
)

// worker is a child process that runs agents. It prints "ready" and then reads one command per line. "runs 100
// 8" executes 100 Runs, 8 at a time, and prints "done".
type worker struct {
	name   string
	pid    int
	stdin  io.Writer
	stdout *bufio.Reader
}

// newWorker starts a worker that exits when the test finishes or its standard input closes.
func newWorker(t testing.TB, name string, command *exec.Cmd) *worker {
	t.Helper()
	command.Stderr = os.Stderr
	stdin, err := command.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	stdout, err := command.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = command.Process.Kill() // it may have exited
		_ = command.Wait()
	})
	w := &worker{name, command.Process.Pid, stdin, bufio.NewReader(stdout)}
	w.await(t, "ready")
	return w
}

func (w *worker) await(t testing.TB, word string) {
	t.Helper()
	line, err := w.stdout.ReadString('\n')
	if err != nil || strings.TrimSpace(line) != word {
		t.Fatalf("%s printed %q (%v), want %q", w.name, line, err, word)
	}
}

// rate sends a command and returns the operations per second.
func (w *worker) rate(t testing.TB, what string, count, concurrency int) float64 {
	t.Helper()
	began := time.Now()
	if _, err := fmt.Fprintln(w.stdin, what, count, concurrency); err != nil {
		t.Fatalf("cannot send a command to %s: %v", w.name, err)
	}
	w.await(t, "done")
	return float64(count) / time.Since(began).Seconds()
}

// peakMemory returns the peak resident size of the process in MB.
func (w *worker) peakMemory(t testing.TB) float64 {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", w.pid))
	if err != nil {
		t.Skipf("NOT MEASURED: a process's memory is read where /proc is: %v", err)
	}
	_, after, _ := strings.Cut(string(status), "VmHWM:")
	var kilobytes float64
	_, err = fmt.Sscan(after, &kilobytes)
	must(t, err)
	return kilobytes / 1024
}
