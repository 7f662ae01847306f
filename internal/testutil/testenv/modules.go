package testenv

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

// downloadTimeout limits one download of Go modules.
const downloadTimeout = 10 * time.Minute

// GoOffline returns environment variables with which the go command takes modules only from its module cache, and fails
// if one is missing. It needs no checksum database, because it verified each module during the download.
func GoOffline() []string { return []string{"GOPROXY=off", "GOSUMDB=off"} }

// DownloadModules fills the module cache with the modules that this repository requires.
//
// It does not use [Once]. The go command makes no request for a module that it has, and a record of our own would
// outlive "go clean -modcache".
func DownloadModules(tb testing.TB) {
	tb.Helper()
	testfail.On(tb, RunInstaller(downloadTimeout, root, "go", "mod", "download"), "cannot download Go modules:")
}

// DownloadModulesFor is like [DownloadModules], but for another module. That module has one file with the given source,
// and takes this repository from the directory checkout.
//
// It needs more than we do. "go mod tidy" also reads the tests of dependencies, and a module that imports only some of
// our packages can select older versions of indirect dependencies. The checkout's go.mod determines those versions too.
func DownloadModulesFor(tb testing.TB, checkout, source string) {
	tb.Helper()
	sums, err := fs.ReadFile(os.DirFS(checkout), "go.sum")
	testfail.On(tb, err)
	dir := tb.TempDir()
	testfail.On(tb, os.WriteFile(filepath.Join(dir, "go.sum"), sums, 0o600))
	testfail.On(tb, os.WriteFile(filepath.Join(dir, "main.go"), []byte(source), 0o600))
	const module = "github.com/psych-systems/psych-go"
	for _, arguments := range [][]string{
		{"mod", "init", "example.com/dependent"},
		{"mod", "edit", "-require=" + module + "@v0.0.0", "-replace=" + module + "=" + checkout},
		{"mod", "tidy"},
	} {
		testfail.On(tb, RunInstaller(downloadTimeout, dir, "go", arguments...), "cannot download Go modules:")
	}
}
