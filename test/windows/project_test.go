package windows

import (
	"context"
	"flag"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

var binaries = flag.String("binaries", "", "the directory with runtime.exe and server.exe")

// project is a directory on drive C: with both programs. Its name has a space, and other characters that a URI must escape.
type project struct {
	t   *testing.T
	dir string
	// windowsDir is dir as the programs see it.
	windowsDir string
}

func newProject(t *testing.T) *project {
	if *binaries == "" {
		t.Skip("needs Wine; run make test-windows")
	}
	dir, err := os.MkdirTemp(filepath.Join(os.Getenv("WINEPREFIX"), "drive_c"), "Zoë 100% #")
	testfail.On(t, err)
	testfail.On(t, os.CopyFS(dir, os.DirFS(*binaries)))
	p := &project{t: t, dir: dir, windowsDir: `C:\` + filepath.Base(dir)}
	// The demo keeps its store in the temporary directory, whose path usually contains the user's name.
	p.run(`mkdir temp; wine reg add 'HKCU\Environment' /f /v TMP /d '` + p.windowsDir + `\temp'`)
	return p
}

func (p *project) write(name, content string) {
	p.t.Helper()
	testfail.On(p.t, os.WriteFile(filepath.Join(p.dir, name), []byte(content), 0o600))
}

// command returns a shell script in which "runtime" is the Windows binary.
func (p *project) command(ctx context.Context, script string) *exec.Cmd {
	command := exec.CommandContext(ctx, "bash", "-ec", `runtime() { wine ./runtime.exe "$@"; }; `+script)
	command.Dir = p.dir
	command.Env = append(os.Environ(), "OPENAI_API_KEY=")
	command.WaitDelay = testenv.HangTimeout
	return command
}

// run runs a script, checks that it prints each of the wanted texts, and returns its output.
func (p *project) run(script string, wanted ...string) string {
	p.t.Helper()
	output, err := p.command(harness.Timeout(p.t, 5*testenv.HangTimeout), script).CombinedOutput()
	p.t.Logf("%s\n%s", script, output)
	testfail.On(p.t, err)
	p.expect(string(output), wanted...)
	return string(output)
}

func (p *project) expect(output string, wanted ...string) {
	p.t.Helper()
	for _, text := range wanted {
		if !strings.Contains(output, text) {
			p.t.Fatalf("%q is missing from:\n%s", text, output)
		}
	}
}

// start runs a script that ends with "runtime", and waits until that responds at address. The returned function presses
// Ctrl-C and waits for the exit.
func (p *project) start(script, address string) (interrupt func() error) {
	p.t.Helper()
	command := p.command(p.t.Context(), `runtime() { exec wine ./runtime.exe "$@"; }; `+script)
	command.Stdout = p.t.Output()
	command.Stderr = command.Stdout
	testfail.On(p.t, command.Start())
	p.t.Cleanup(func() { command.Wait() })
	harness.WaitUntil(p.t, "the server responds", func() bool {
		response, err := http.Get("http://" + address + "/readyz")
		if err != nil {
			return false
		}
		response.Body.Close()
		return response.StatusCode != http.StatusServiceUnavailable
	})
	return func() error {
		testfail.On(p.t, command.Process.Signal(os.Interrupt))
		return command.Wait()
	}
}

// request sends a request that must succeed, and returns the body and header of its response.
func (p *project) request(method, url, token, body string) (string, http.Header) {
	p.t.Helper()
	request, err := http.NewRequestWithContext(p.t.Context(), method, url, strings.NewReader(body))
	testfail.On(p.t, err)
	request.Header.Set("Authorization", "Bearer "+token)
	request.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(request)
	testfail.On(p.t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	testfail.On(p.t, err)
	if response.StatusCode >= 300 {
		p.t.Fatalf("%s %s: %s: %s", method, url, response.Status, text)
	}
	return string(text), response.Header
}
