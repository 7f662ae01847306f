//go:build linux

package bubblewrap

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/syscallfilter"
	"github.com/psych-systems/psych-go/sandbox"
)

// Findings checks the prerequisites in order and stops at the first failure. The last check
// runs a test program.
func (s *Sandbox) Findings(ctx context.Context) []Finding {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	var found []Finding
	for _, check := range []struct {
		what string
		run  func(context.Context) (string, error)
	}{
		{"bubblewrap", s.checkBwrap},
		{"python", s.checkPython},
		{"venv", s.checkVenv},
		{"seccomp", s.checkSeccomp},
		{"cgroup", s.checkCgroup},
		{"program", s.checkProgram},
	} {
		text, err := check.run(ctx)
		if err != nil {
			return append(found, Finding{
				What:    check.what,
				Missing: true,
				Text:    "cannot run programs: " + err.Error(),
				cause:   err,
			})
		}
		if text != "" {
			found = append(found, Finding{What: check.what, Text: text})
		}
	}
	s.usable.Store(true)
	return found
}

func (s *Sandbox) checkBwrap(ctx context.Context) (string, error) {
	path, err := exec.LookPath(s.options.Bwrap)
	if err != nil {
		return "", fmt.Errorf("%s is not installed; install the package bubblewrap", s.options.Bwrap)
	}
	help, err := exec.CommandContext(ctx, path, "--help").CombinedOutput() //nolint:gosec // the operator's program
	if err != nil || !strings.Contains(string(help), "--size") {
		return "", fmt.Errorf("%s is not bubblewrap 0.8 or later", path)
	}
	version, _ := exec.CommandContext(ctx, path, "--version").Output() //nolint:gosec // the operator's program
	return fmt.Sprintf("%s (%s)", firstLine(string(version)), path), nil
}

func (s *Sandbox) checkPython(ctx context.Context) (string, error) {
	if _, err := s.arguments(sandbox.Program{}, mounts{}); err != nil {
		return "", err
	}
	version, err := exec.CommandContext(ctx, s.options.Python, "-I", "-S", "--version").Output() //nolint:gosec // the operator's program
	if err != nil {
		return "", fmt.Errorf("the interpreter %s cannot be used; install the package python3 (%w)", s.options.Python, err)
	}
	return fmt.Sprintf("%s (%s)", firstLine(string(version)), s.options.Python), nil
}

// checkVenv returns "" if there is no virtual environment.
func (s *Sandbox) checkVenv(context.Context) (string, error) {
	venv := s.options.Venv
	if venv == "" {
		return "", nil
	}
	remedy := fmt.Sprintf("create it with %s -m venv %s", s.options.Python, venv)
	if _, err := os.Stat(filepath.Join(venv, "pyvenv.cfg")); err != nil {
		return "", fmt.Errorf("sandbox.venv is not a virtual environment; %s (%w)", remedy, err)
	}
	own, _ := filepath.EvalSymlinks(s.options.Python) // checkPython has run it
	switch its, err := filepath.EvalSymlinks(filepath.Join(venv, "bin", "python3")); {
	case err != nil:
		return "", fmt.Errorf("sandbox.venv has no interpreter; %s (%w)", remedy, err)
	case its != own:
		return "", fmt.Errorf("sandbox.venv uses the interpreter %s instead of sandbox.python; remove it and %s", its, remedy)
	}
	for dir, _ := filepath.EvalSymlinks(venv); asRoot() && dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if about, err := os.Stat(dir); err == nil && about.Mode()&0o001 == 0 {
			return "", fmt.Errorf("programs run as an unprivileged user, who cannot enter %s; move sandbox.venv to a directory such as /opt", dir)
		}
	}
	return fmt.Sprintf("%d packages (%s)", len(s.packages), venv), nil
}

func (s *Sandbox) checkSeccomp(context.Context) (string, error) {
	if _, err := syscallfilter.Programs(); err != nil {
		return "", err
	}
	if _, err := os.Stat("/proc/sys/kernel/seccomp/actions_avail"); err != nil {
		return "", fmt.Errorf("the kernel has no seccomp filters (%w)", err)
	}
	return "system calls are filtered", nil
}

func (s *Sandbox) checkCgroup(context.Context) (string, error) {
	if s.options.Cgroup == "" {
		if _, err := os.Stat(fmt.Sprintf("/proc/self/task/%d/children", os.Getpid())); err != nil {
			return "", fmt.Errorf("the kernel does not list child processes, so only a cgroup can limit a program's total usage: "+
				"configure sandbox.cgroup (%w)", err)
		}
		return "not configured (sandbox.cgroup); resource usage is polled", nil
	}
	if err := checkCgroup(s.options.Cgroup); err != nil {
		return "", err
	}
	return "each program gets a cgroup in " + s.options.Cgroup, nil
}

// checkProgram runs a test program, the only real proof that the sandbox works.
func (s *Sandbox) checkProgram(ctx context.Context) (string, error) {
	result, err := s.run(ctx, sandbox.Program{Code: "6 * 7"}, func(call sandbox.Call) { call.Answer(sandbox.Answer{}) })
	switch {
	case err != nil:
		return "", fmt.Errorf("%w%s", err, setupHint(err))
	case !result.OK() || string(result.Value) != "42":
		return "", fmt.Errorf("the test program failed: %s%s%s", result.Died, result.Limit, result.Traceback)
	}
	return "a test program ran in the sandbox", nil
}

// setupHint returns the remedy for an error of bwrap, or "".
func setupHint(err error) string {
	switch message := err.Error(); {
	case strings.Contains(message, "mount proc"):
		// Linux denies a new /proc if it would reveal paths that are covered in the current one.
		return "; the sandbox needs an unmasked /proc: in Kubernetes set hostUsers: false and procMount: Unmasked, " +
			"in Docker pass --security-opt systempaths=unconfined, and in systemd turn off ProtectKernelTunables, ProtectKernelLogs and ProtectHostname"
	case strings.Contains(message, "make / slave: Permission denied"):
		// This is bwrap's first mount, so it could create the namespaces but may mount nothing in them.
		return "; the sandbox must be allowed to mount, which a container's default AppArmor profile denies: " +
			"in Docker pass --security-opt apparmor=unconfined, and in Kubernetes set appArmorProfile to Unconfined"
	case strings.Contains(message, "namespace"), strings.Contains(message, "uid map"), strings.Contains(message, "Operation not permitted"):
		return "; user namespaces must be enabled for this user (user.max_user_namespaces, kernel.unprivileged_userns_clone, " +
			"kernel.apparmor_restrict_unprivileged_userns), and a container's AppArmor and seccomp profiles must allow them " +
			"(for seccomp, use deploy/seccomp.json)"
	}
	return ""
}
