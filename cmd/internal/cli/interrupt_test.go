package cli

import (
	"bufio"
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
)

func directoryOf(t *testing.T, files map[string]string) string {
	t.Helper()
	directory := t.TempDir()
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(directory, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return directory
}

func TestInterrupt_CancelsRunAndPrintsResult(t *testing.T) {
	t.Parallel()
	for _, format := range []string{"--json", "--json=false"} {
		t.Run(format, func(t *testing.T) {
			released := make(chan struct{})
			t.Cleanup(func() { close(released) })
			model := mcptest.NewModel(t, mcptest.Say("never").Held(released))
			cmd := exec.Command("runtime", "run", "support.yaml", "--config", "runtime.yaml", "--input", "hello", format)
			cmd.Dir = directoryOf(t, map[string]string{
				"support.yaml": "name: support\nmodel: {model: parrot}\n",
				"runtime.yaml": "model: {api: openai, base_url: '" + model.URL() + "'}\n",
			})
			var stdout, stderr bytes.Buffer
			cmd.Stdout, cmd.Stderr = &stdout, &stderr
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			model.WaitFor(1)
			if err := cmd.Process.Signal(os.Interrupt); err != nil {
				t.Fatal(err)
			}
			err := cmd.Wait()
			if ended, ok := errors.AsType[*exec.ExitError](err); !ok || ended.ExitCode() != exitInterrupted {
				t.Errorf("exit: %v", err)
			}
			if !strings.HasSuffix(stderr.String(), "runtime: the run was cancelled\n") {
				t.Errorf("stderr = %q", stderr.String())
			}
			end := stderr.String()
			if format == "--json" {
				end = stdout.String()
			}
			if !strings.Contains(end, string(journal.StateAborted)) {
				t.Errorf("the Run's final state is missing from %q", end)
			}
		})
	}
}

func TestInterrupt_StopsReadingInput(t *testing.T) {
	t.Parallel()
	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer writer.Close()
	cmd := exec.Command("runtime", "run", "support.yaml", "--input", "-", "--log-level", "debug")
	cmd.Dir = directoryOf(t, map[string]string{"support.yaml": "name: support\nmodel: {model: parrot}\n"})
	cmd.Stdin = reader
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	_ = reader.Close()
	// The data exceeds the pipe's buffer, so the write returns only once the program is reading.
	if _, err := writer.Write(bytes.Repeat([]byte("x"), 256<<10)); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	err = cmd.Wait()
	if ended, ok := errors.AsType[*exec.ExitError](err); !ok || ended.ExitCode() != exitInterrupted {
		t.Errorf("exit: %v, stderr: %q", err, stderr.String())
	}
}

func TestInterrupt_StopsFollowingRecords(t *testing.T) {
	t.Parallel()
	directory := t.TempDir()
	store, err := sqlite.Open(t.Context(), filepath.Join(directory, "psych.db"))
	if err != nil {
		t.Fatal(err)
	}
	first := journal.Record{RunID: "run_a", Seq: 1, At: time.Now(), Entry: journal.RunStarted{
		Spec: "support", Scope: messages.Scope{Tenant: "acme"}, Definition: []byte(`{}`),
	}}
	if err := errors.Join(store.Append(t.Context(), "run_a", 0, []journal.Record{first}), store.Close()); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("runtime", "runs", "records", "run_a", "--follow")
	cmd.Dir = directory
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	if line, err := bufio.NewReader(stdout).ReadString('\n'); err != nil || !strings.Contains(line, "run_started") {
		t.Errorf("first line = %q, %v", line, err)
	}
	if err := cmd.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	err = cmd.Wait()
	if ended, ok := errors.AsType[*exec.ExitError](err); !ok || ended.ExitCode() != exitInterrupted {
		t.Errorf("exit: %v", err)
	}
	if stderr.String() != "runtime: interrupted before the run ended\n" {
		t.Errorf("stderr = %q", stderr.String())
	}
}
