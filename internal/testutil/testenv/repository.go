package testenv

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/rogpeppe/go-internal/lockedfile"

	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

// These are located at startup, because tests may change the working directory.
var (
	packageDir, _ = os.Getwd()
	root          = findRoot(packageDir)
)

func findRoot(dir string) string {
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "internal", "testutil", "testenv")); err == nil {
			break
		}
	}
	return dir
}

// Path resolves a path relative to the repository root.
func Path(elements ...string) string {
	return filepath.Join(root, filepath.Join(elements...))
}

// RuntimeBinary returns the path of cmd/runtime, built from the working tree without the
// race detector. All test packages share one build.
func RuntimeBinary(tb testing.TB) string {
	tb.Helper()
	binary, err := buildRuntime()
	testfail.On(tb, err)
	return binary
}

// SelfWithoutRace returns the running test binary, or a build of it without the race
// detector. Cluster nodes need one, because Proto.Actor's remote package has data races.
func SelfWithoutRace(tb testing.TB) string {
	tb.Helper()
	binary, err := buildSelf()
	testfail.On(tb, err)
	return binary
}

var buildSelf = sync.OnceValues(func() (string, error) {
	if !raceEnabled {
		return os.Executable()
	}
	name := strings.ReplaceAll(strings.TrimPrefix(packageDir, root), string(filepath.Separator), "_")
	return build(packageDir, "test"+name, "test", "-c", "-vet=off")
})

// checksumVariable holds the checksum of the shared binary, if make has just built it. The cache of results tracks the variables
// that a test reads, so a result then depends on the binary's content, and no package needs to check the sources again.
const checksumVariable = "PSYCH_RUNTIME_CHECKSUM"

var buildRuntime = sync.OnceValues(func() (string, error) {
	if os.Getenv(checksumVariable) != "" {
		return Path(".cache", "bin", "runtime"), nil
	}
	DependOnSources()
	return build(Path("cmd", "runtime"), "runtime", "build")
})

func build(dir, name string, args ...string) (string, error) {
	binary := Path(".cache", "bin", name)
	if err := os.MkdirAll(filepath.Dir(binary), 0o750); err != nil {
		return "", err
	}
	unlock, err := lockedfile.MutexAt(binary + ".lock").Lock()
	if err != nil {
		return "", err
	}
	defer unlock()
	// The go command does not link again if the output is up to date.
	command := exec.Command("go", append(args, "-buildvcs=false", "-ldflags=-s -w", "-o", binary)...) //nolint:gosec,noctx // fixed arguments; no single test owns the build
	command.Dir = dir
	command.Env = buildEnvironment()
	if output, err := command.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build %s: %w\n%s", dir, err, output)
	}
	return binary, nil
}

// buildEnvironment turns cgo off again, which the race detector needs, so that a build finds its packages in the cache.
func buildEnvironment() []string { return append(os.Environ(), "CGO_ENABLED=0") }

// DependOnSources makes "go test" discard the cached result of the calling package when a source file of cmd/runtime
// changes, or a file in one of the further directories. The cache does not track what subprocesses read, but it does
// track the files that the test itself examines.
func DependOnSources(directories ...string) {
	const files = `{{if and .Module .Module.Main}}{{$dir := .Dir}}{{$dir}}
{{range .GoFiles}}{{$dir}}/{{.}}
{{end}}{{range .EmbedFiles}}{{$dir}}/{{.}}
{{end}}{{end}}`
	list := exec.Command("go", "list", "-e", "-deps", "-f", files, "./cmd/runtime") //nolint:noctx // no single test owns the list
	list.Dir = root
	output, _ := list.Output() // the build that follows reports any error
	for path := range strings.Lines(string(output) + Path("go.mod")) {
		_, _ = os.Stat(strings.TrimSpace(path))
	}
	for _, directory := range directories {
		_ = filepath.WalkDir(Path(directory), func(string, fs.DirEntry, error) error { return nil })
	}
}
