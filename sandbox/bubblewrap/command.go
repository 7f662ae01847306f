//go:build linux

package bubblewrap

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/sandbox"
)

// workspace is the only directory that a program can write to, apart from /files.
const workspace = "/workspace"

// usrDirs are the parts of /usr that a program sees: executables, libraries and time zones. The rest may be
// private to the host, as /usr/src/app is in many containers.
var usrDirs = []string{"bin", "lib", "lib32", "lib64", "share/zoneinfo"}

// rootDirs hold executables and libraries outside /usr. Each may be a directory or a link into /usr.
var rootDirs = []string{"/bin", "/lib", "/lib32", "/lib64"}

// devices lists the only devices in the sandbox. A mapping of /dev/zero would escape the memory limits, and
// terminals are a machine-wide resource.
var devices = []string{"/dev/null", "/dev/random", "/dev/urandom"}

// venvDir is where a program finds [Options.Venv]. Without one, linksDir has the commands python and python3.
const venvDir, linksDir = "/venv", "/opt/bin"

// venvParts are the parts of a virtual environment that a program sees. One that was created in a project's own
// directory has other files too.
var venvParts = []string{"pyvenv.cfg", "bin", "lib", "lib64", "share"}

// venvEnvironment is added for a virtual environment. Numerical libraries start a thread for each CPU by default, and
// their buffers would exceed the memory limit. Fontconfig, which matplotlib runs, prints an error if it finds no
// configuration, but accepts a directory that has none.
var venvEnvironment = [][2]string{
	{"VIRTUAL_ENV", venvDir}, {"OPENBLAS_NUM_THREADS", "1"}, {"OMP_NUM_THREADS", "1"}, {"MALLOC_ARENA_MAX", "2"}, {"FONTCONFIG_FILE", venvDir},
}

// environment is a program's environment, apart from PATH.
var environment = [][2]string{
	{"HOME", workspace}, {"TMPDIR", workspace}, {"LANG", "C.UTF-8"}, {"TZ", "UTC"},
}

// arguments returns bwrap's command line for a program.
func (s *Sandbox) arguments(program sandbox.Program, mounted mounts) ([]string, error) {
	python := filepath.Clean(s.options.Python)
	if itself, err := filepath.EvalSymlinks(python); err == nil {
		python = itself
	}
	if !strings.HasPrefix(python, "/usr/") {
		return nil, failure.New(failure.KindInvalidArguments,
			"the interpreter "+python+" must be under /usr, the only host directory visible in the sandbox", nil)
	}
	arguments := []string{
		"--unshare-user", "--unshare-pid", "--unshare-net", "--unshare-ipc", "--unshare-uts", "--unshare-cgroup-try",
		"--uid", "1000", "--gid", "1000", "--hostname", "sandbox",
		"--die-with-parent", "--new-session", "--cap-drop", "ALL", "--seccomp", "4", "--info-fd", "5", "--clearenv",
	}
	for _, prefix := range slices.Compact([]string{"/usr", filepath.Dir(filepath.Dir(python))}) {
		for _, name := range usrDirs {
			path := filepath.Join(prefix, name)
			arguments = append(arguments, "--ro-bind-try", path, path)
		}
	}
	for _, path := range rootDirs {
		if target, err := os.Readlink(path); err == nil {
			arguments = append(arguments, "--symlink", target, path)
		} else if about, err := os.Stat(path); err == nil && about.IsDir() {
			arguments = append(arguments, "--ro-bind", path, path)
		}
	}
	for _, path := range devices {
		arguments = append(arguments, "--dev-bind", path, path)
	}
	python, interpreter := s.interpreter(python)
	arguments = slices.Concat(arguments, alternatives(), interpreter, mounted.arguments())
	arguments = append(arguments,
		// Hide /proc/1. PID 1 belongs to bwrap and has no filter or limits, so a program that wrote to its
		// memory would escape both.
		"--proc", "/proc", "--tmpfs", "/proc/1", "--remount-ro", "/proc/1",
		"--symlink", "/proc/self/fd", "/dev/fd",
		"--size", strconv.FormatInt(s.options.Limits.Disk, 10), "--tmpfs", workspace,
		"--symlink", strings.TrimPrefix(workspace, "/"), "/tmp",
		"--remount-ro", "/", "--chdir", workspace,
	)
	for _, variable := range environment {
		arguments = append(arguments, "--setenv", variable[0], variable[1])
	}
	if !program.Start.IsZero() {
		arguments = append(arguments, "--setenv", "PYTHONHASHSEED", strconv.FormatUint(program.Seed>>32, 10))
	}
	return append(arguments, "--", python, "-s", "-S", "-B", "-X", "utf8", "-c", sandbox.Interpreter), nil
}

// interpreter returns the path at which a program's interpreter starts, and the arguments that provide it as python and
// python3.
func (s *Sandbox) interpreter(python string) (path string, arguments []string) {
	venv := s.options.Venv
	if venv == "" {
		return python, []string{"--symlink", python, linksDir + "/python", "--symlink", python, linksDir + "/python3", "--setenv", "PATH", linksDir + ":/usr/bin:/bin"}
	}
	for _, name := range venvParts {
		arguments = append(arguments, "--ro-bind-try", filepath.Join(venv, name), filepath.Join(venvDir, name))
	}
	if top := strings.Split(venv, "/"); len(top) > 1 && top[0] == "" && !slices.Contains(reservedDirs, top[1]) && !isVisible(venv) {
		arguments = append(arguments, "--symlink", venvDir, venv) // its commands start with "#!" and this path
	}
	for _, variable := range venvEnvironment {
		arguments = append(arguments, "--setenv", variable[0], variable[1])
	}
	return venvDir + "/bin/python3", append(arguments, "--setenv", "PATH", venvDir+"/bin:/usr/bin:/bin")
}

// reservedDirs are the top-level directories that have another purpose in the sandbox.
var reservedDirs = []string{"venv", "workspace", "tmp", "files", "skills", "proc", "dev", "usr", "etc"}

// isVisible reports whether a path of the host is among the executables and libraries that a program sees.
func isVisible(path string) bool {
	return slices.ContainsFunc(usrDirs, func(name string) bool { return strings.HasPrefix(path, "/usr/"+name+"/") }) ||
		slices.ContainsFunc(rootDirs, func(dir string) bool { return strings.HasPrefix(path, dir+"/") })
}

// alternatives returns the arguments that recreate the links of /etc/alternatives whose targets a program sees anyway.
// On Debian, /usr/bin/awk and libblas.so.3 lead through them.
var alternatives = sync.OnceValue(func() (arguments []string) {
	const dir, maxLinks = "/etc/alternatives", 1000
	entries, _ := os.ReadDir(dir) // not every system has it
	for _, entry := range entries {
		link := filepath.Join(dir, entry.Name())
		if target, err := os.Readlink(link); err == nil && isVisible(target) && len(arguments) < 3*maxLinks {
			arguments = append(arguments, "--symlink", target, link)
		}
	}
	return arguments
})
