package stdio

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/psych-systems/psych-go/internal/base/syscallfilter"
	"github.com/psych-systems/psych-go/launcher"
	"github.com/psych-systems/psych-go/messages"
)

// scratchBytes is the size of each in-memory file system: 1 GiB.
const scratchBytes = "1073741824"

// networkPaths provide name resolution and trusted certificates, but no private keys.
var networkPaths = []string{
	"/etc/resolv.conf", "/etc/hosts", "/etc/nsswitch.conf", "/etc/ssl/certs", "/etc/ssl/cert.pem",
	"/etc/pki/tls/certs", "/etc/pki/tls/cert.pem", "/etc/pki/ca-trust", "/etc/ca-certificates",
}

// sandboxCommand returns the bwrap command of a launcher, and the info pipe to pass to sandboxLeader. The
// caller must close that pipe and the command's ExtraFiles.
//
// Options are passed in a file: secrets must stay out of the command line, and variables
// such as LD_PRELOAD out of the environment in which bwrap itself starts.
func sandboxCommand(config launcher.Config, env Environment, scope messages.Scope, home string) (cmd *exec.Cmd, info *os.File, err error) {
	bwrap, err := exec.LookPath("bwrap")
	if err != nil {
		return nil, nil, errors.New("bwrap was not found in PATH; install bubblewrap, or set sandbox: false to run the server unconfined")
	}
	filter, err := syscallfilter.Servers()
	if err != nil {
		return nil, nil, err
	}
	mounts, err := mountOptions(config, scope, home)
	if err != nil {
		return nil, nil, err
	}
	options := slices.Concat(systemOptions(config.Network), mounts, []string{"--remount-ro", "/", "--chdir", cmp.Or(config.Dir, sandboxHome)})
	for name, value := range env.reveal(map[string]string{"PATH": sandboxPath, "HOME": sandboxHome, "LANG": "C.UTF-8"}) {
		options = append(options, "--setenv", name, value)
	}
	encoded := strings.Join(options, "\x00") + "\x00"
	if strings.Count(encoded, "\x00") != len(options) {
		return nil, nil, errors.New("a path contains a NUL byte")
	}
	cmd = exec.Command(bwrap, append([]string{"--args", "3", "--"}, config.Command...)...) //nolint:gosec,noctx // the operator's command; Process.Stop ends it
	cmd.Env = []string{}
	passwd := "mcp:x:1000:1000::" + sandboxHome + ":/bin/sh\n"                  // some runtimes fail without a user entry
	for _, content := range [][]byte{[]byte(encoded), filter, []byte(passwd)} { // descriptors 3, 4 and 5
		file, err := syscallfilter.MemoryFile(content)
		if err != nil {
			closeFiles(cmd.ExtraFiles...)
			return nil, nil, err
		}
		cmd.ExtraFiles = append(cmd.ExtraFiles, file)
	}
	info, infoWriter, err := os.Pipe()
	if err != nil {
		closeFiles(cmd.ExtraFiles...)
		return nil, nil, err
	}
	cmd.ExtraFiles = append(cmd.ExtraFiles, infoWriter) // descriptor 6
	return cmd, info, nil
}

// terminateSandbox sends SIGTERM to the process group inside a sandbox. The group's leader is the sandbox's
// PID 1, which ignores the signal. The outer bwrap process must not receive the signal: it would exit without
// forwarding it, and its exit kills the sandbox.
func terminateSandbox(leader int) {
	if leader > 1 {
		_ = syscall.Kill(-leader, syscall.SIGTERM)
	}
}

// sandboxLeader reads the host's ID of the sandbox's PID 1. It returns 0 if that fails.
func sandboxLeader(info *os.File) int {
	var leader struct {
		PID int `json:"child-pid"`
	}
	_ = info.SetReadDeadline(time.Now().Add(grace))
	if json.NewDecoder(info).Decode(&leader) != nil {
		return 0
	}
	return leader.PID
}

func systemOptions(network bool) []string {
	options := []string{
		"--unshare-all", "--unshare-user", "--uid", "1000", "--gid", "1000", "--hostname", "sandbox",
		"--die-with-parent", "--new-session", "--cap-drop", "ALL", "--seccomp", "4", "--file", "5", "/etc/passwd", "--info-fd", "6",
		// Process 1 is bwrap's own. Hiding it keeps its memory out of the server's reach.
		"--proc", "/proc", "--tmpfs", "/proc/1", "--remount-ro", "/proc/1", "--remount-ro", "/proc",
		"--dev", "/dev", "--size", scratchBytes, "--tmpfs", "/dev/shm", "--remount-ro", "/dev",
		"--size", scratchBytes, "--tmpfs", "/tmp",
	}
	for _, path := range systemPaths {
		if target, err := os.Readlink(path); err == nil && filepath.Dir(path) == "/" {
			options = append(options, "--symlink", target, path)
		} else {
			options = append(options, "--ro-bind-try", path, path)
		}
	}
	if network {
		options = append(options, "--share-net")
		for _, path := range networkPaths {
			options = append(options, "--ro-bind-try", path, path)
		}
	}
	return options
}

func mountOptions(config launcher.Config, scope messages.Scope, home string) ([]string, error) {
	options := []string{"--size", scratchBytes, "--tmpfs", sandboxHome}
	if home != "" {
		options = []string{"--bind", home, sandboxHome}
	}
	// A parent must be mounted before the mounts inside it.
	byTarget := func(a, b launcher.Mount) int { return cmp.Compare(a.Target, b.Target) }
	for _, mount := range slices.SortedFunc(slices.Values(config.Mounts), byTarget) {
		var err error
		option := "--ro-bind"
		source := mount.Source
		if mount.Writable {
			option = "--bind"
			source, err = scopeDir(source, scope)
		} else {
			_, err = os.Stat(source)
		}
		if err != nil {
			return nil, fmt.Errorf("mount %s: %w", mount.Target, err)
		}
		options = append(options, option, source, mount.Target)
	}
	return options, nil
}
