package cli

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// The test runs the commands in docs/guides/operate.md in a copy of the example, on free ports.
func TestOperateDoc_CommandsWork(t *testing.T) {
	t.Parallel()
	testenv.Program(t, "curl")
	testenv.Program(t, "jq")
	text, err := os.ReadFile("../../../docs/guides/operate.md")
	if err != nil {
		t.Fatal(err)
	}
	var script strings.Builder
	for _, block := range regexp.MustCompile("(?ms)^```sh\n(.*?)^```$").FindAllSubmatch(text, -1) {
		script.Write(block[1])
	}
	directory := t.TempDir()
	if err := os.CopyFS(filepath.Join(directory, "deploy"), os.DirFS("../../../deploy")); err != nil {
		t.Fatal(err)
	}
	addresses := strings.NewReplacer("127.0.0.1:7070", testenv.LoopbackAddress(t), "127.0.0.1:8080", testenv.LoopbackAddress(t), "go run ./cmd/runtime", "runtime")
	for _, file := range []string{"runtime.yaml", "specs/support.yaml"} {
		path := filepath.Join(directory, "deploy/example", file)
		written, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if file == "runtime.yaml" { // the guide reads the feed in the shell's directory
			written = append(written, "audit: {file: ../../audit.log}\n"...)
		}
		if err := os.WriteFile(path, []byte(addresses.Replace(string(written))), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	shell := exec.CommandContext(t.Context(), "bash", "-euo", "pipefail", "-c", addresses.Replace(script.String())+"\nkill %2 && wait %2\nkill %1 && wait %1\n")
	shell.Dir = directory
	shell.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	shell.Cancel = func() error { return syscall.Kill(-shell.Process.Pid, syscall.SIGKILL) }
	shell.WaitDelay = 10 * time.Second
	var said bytes.Buffer
	shell.Stdout, shell.Stderr = &said, &said
	if err := shell.Run(); err != nil {
		t.Fatalf("%v\n%s", err, said.String())
	}
	for _, text := range []string{
		`"status":"suspended"`, "event: resumed", `"by":"cho"`, "event: run_finished", "its money is on its way back", "stopping; waiting up to",
		"\tcho\tok\n",
	} {
		if !strings.Contains(said.String(), text) {
			t.Errorf("the output lacks %q:\n%s", text, said.String())
		}
	}
}
