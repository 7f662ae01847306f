package inspector

import (
	"bytes"
	"context"
	"embed"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/npm"
)

//go:embed package.json package-lock.json
var folder embed.FS

// timeout limits one run of the inspector.
const timeout = time.Minute

// Ask runs the inspector against the server at a URL, with a bearer token, and returns its output. The
// arguments select the operation, such as "--method", "tools/list". See package npm for what happens on a
// machine without Node.js.
func Ask(tb testing.TB, url, token string, arguments ...string) (printed string, err error) {
	tb.Helper()
	directory := npm.Install(tb, "inspector", folder)
	ctx, cancel := context.WithTimeout(tb.Context(), timeout)
	defer cancel()
	command := exec.CommandContext(ctx, "node", append([]string{
		filepath.Join(directory, "node_modules/@modelcontextprotocol/inspector/clients/launcher/build/index.js"), "--cli", url,
		"--transport", "http", "--header", "Authorization: Bearer " + token,
	}, arguments...)...)
	// The inspector writes files to the home directory.
	command.Env = append(os.Environ(), "HOME="+tb.TempDir())
	command.WaitDelay = time.Second
	var stdout, stderr bytes.Buffer
	command.Stdout = &stdout
	command.Stderr = &stderr
	err = command.Run()
	if tb.Failed() || err != nil {
		tb.Logf("the inspector printed to standard error:\n%s", stderr.String())
	}
	return stdout.String(), err
}
