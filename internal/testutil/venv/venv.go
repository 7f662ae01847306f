// Package venv installs pinned Python packages for tests, and runs them without access to other hosts.
//
// A requirements file pins every package, including the indirect ones. To write or update one:
//
//	echo 'mcp<2' | uv pip compile --python-version 3.11 --no-header --no-annotate - -o testdata/mcp1.txt
//
// The version is that of Debian's Python for [Install], and 3.15 for [InstallCurrent].
package venv

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

const (
	// current is the command of the Python that the client, the examples and the tools require.
	current = "python3.15"
	// system is the Python that can run in the sandbox, which mounts /usr but no version manager's directory.
	system = "/usr/bin/python3"
	// installer is the version of uv, which installs many times faster than pip.
	installer      = "uv==0.14.1"
	installTimeout = 20 * time.Minute
)

// Env is the directory of a virtual environment.
type Env string

// Install returns a virtual environment with exactly the packages in the requirements file, and creates it if
// necessary. The environment is in the user's cache directory, so checkouts and concurrent processes share it.
// Further arguments are flags of "uv pip install". Install needs the Debian packages python3 and python3-pip.
//
// The environment uses the system's Python, so it suits third-party peers and whatever runs in the sandbox.
func Install(tb testing.TB, requirements string, flags ...string) Env {
	tb.Helper()
	return install(tb, system, requirements, flags)
}

// InstallCurrent is like [Install], but the environment uses Python 3.15. It suits the client and the examples.
func InstallCurrent(tb testing.TB, requirements string) Env {
	tb.Helper()
	return install(tb, CurrentInterpreter(tb), requirements, nil)
}

// CurrentInterpreter returns the path of Python 3.15. The command on the PATH may only be a version manager's script.
func CurrentInterpreter(tb testing.TB) string {
	tb.Helper()
	command := exec.CommandContext(tb.Context(), testenv.Program(tb, current), "-c", "import sys; print(sys.executable)") //nolint:gosec // a constant program
	interpreter, err := command.Output()
	if err != nil {
		testenv.Unavailable(tb, fmt.Sprintf("cannot run %s: %v", current, err))
	}
	return strings.TrimSpace(string(interpreter))
}

func install(tb testing.TB, interpreter, requirements string, flags []string) Env {
	tb.Helper()
	uv := UV(tb)
	pinned, err := os.ReadFile(requirements)
	testfail.On(tb, err)
	name := strings.TrimSuffix(filepath.Base(requirements), ".txt")
	directory, err := cached(interpreter, name, fmt.Sprint(string(pinned), flags), func(directory string) error {
		if err := testenv.RunInstaller(installTimeout, "", uv, "venv", "--no-config", "--python", interpreter, directory); err != nil {
			return err
		}
		return testenv.RunInstaller(installTimeout, "", uv, append([]string{"pip", "install", "--no-config", "--no-deps", "--python", directory, "-r", requirements}, flags...)...)
	})
	if err != nil {
		tb.Fatalf("cannot install %s: %v", requirements, err)
	}
	return Env(directory)
}

// Wheels returns a directory with a wheel of each package in the requirements file, and downloads them if necessary. A test
// in which uv or pip installs something passes it with --no-index and --find-links. The wheels suit the system's Python.
func Wheels(tb testing.TB, requirements string) string {
	tb.Helper()
	testenv.Program(tb, system)
	pinned, err := os.ReadFile(requirements)
	testfail.On(tb, err)
	name := strings.TrimSuffix(filepath.Base(requirements), ".txt") + "-wheels"
	directory, err := cached(system, name, string(pinned), func(directory string) error {
		return testenv.RunInstaller(installTimeout, "", system, "-m", "pip", "download", "--disable-pip-version-check",
			"--only-binary", ":all:", "--no-deps", "--dest", directory, "-r", requirements)
	})
	if err != nil {
		tb.Fatalf("cannot download %s: %v", requirements, err)
	}
	return directory
}

// UV returns the path of uv, and installs it if necessary. uvx is in the same directory.
func UV(tb testing.TB) string {
	tb.Helper()
	testenv.Program(tb, system)
	directory, err := cached(system, "uv", installer, func(directory string) error {
		return testenv.RunInstaller(installTimeout, "", system, "-m", "pip", "install", "--disable-pip-version-check", "--only-binary", ":all:", "--target", directory, installer)
	})
	if err != nil {
		testenv.Unavailable(tb, fmt.Sprintf("cannot install uv, which needs pip (Debian: python3-pip) and PyPI: %v", err))
	}
	return filepath.Join(directory, "bin", "uv")
}

// cached returns the directory for an interpreter, name and key, and calls create unless an earlier call completed it.
func cached(interpreter, name, key string, create func(directory string) error) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	// The resolved path contains the minor version, so an upgrade of Python gets new environments.
	python, err := filepath.EvalSymlinks(interpreter)
	if err != nil {
		return "", err
	}
	digest := sha256.Sum256([]byte(python + "\n" + key))
	directory := filepath.Join(cache, "psych-go", "python", fmt.Sprintf("%s-%x", name, digest[:6]))
	installed := filepath.Join(directory, "installed")
	return directory, testenv.Once(directory+".lock", installed, func() error {
		if err := os.RemoveAll(directory); err != nil { // left by an interrupted installation
			return err
		}
		if err := create(directory); err != nil {
			return err
		}
		return os.WriteFile(installed, nil, 0o600)
	})
}

// Program returns the path of one of the environment's programs, such as "python" or "litellm".
func (e Env) Program(name string) string { return filepath.Join(string(e), "bin", name) }

// Command returns a command that runs one of the environment's programs, and is killed when the test ends.
// The program inherits no variable, so it sees none of the user's keys. It gets a temporary home directory and the
// variables in [Offline].
func (e Env) Command(tb testing.TB, name string, arguments ...string) *exec.Cmd {
	tb.Helper()
	command := exec.CommandContext(tb.Context(), e.Program(name), arguments...) //nolint:gosec // the test names the program
	command.Env = append(Offline(), "PATH="+e.Program("")+":/usr/bin:/bin", "HOME="+tb.TempDir(), "PYTHONUNBUFFERED=1", "PYTHONUTF8=1")
	command.WaitDelay = time.Second
	return command
}
