//go:build unix

package procgroup

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os/exec"
	"syscall"
)

// watchdogScript kills its process group when its standard input closes, which the kernel
// does however the runtime ends. A parent-death signal would not reach grandchildren, such
// as the server that npx starts, and macOS has none.
const watchdogScript = `trap '' HUP INT TERM; read -r line; kill -s KILL 0`

// Group is a process group led by a watchdog. Its ID cannot be reused until Close reaps
// the watchdog, so a signal never reaches an unrelated process.
type Group struct {
	watchdog *exec.Cmd
	lifeline io.Closer
}

// ErrNoShell indicates that the system has no /bin/sh to run the watchdog.
var ErrNoShell = errors.New("start the watchdog: /bin/sh does not exist")

// Start starts cmd in a new group. If it returns [ErrNoShell], it has not changed cmd.
func Start(cmd *exec.Cmd) (*Group, error) {
	watchdog := exec.Command("/bin/sh", "-c", watchdogScript) //nolint:noctx // Close ends it
	watchdog.Env = []string{}
	watchdog.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	lifeline, err := watchdog.StdinPipe()
	if err != nil {
		return nil, err
	}
	err = watchdog.Start()
	if errors.Is(err, fs.ErrNotExist) {
		return nil, ErrNoShell
	}
	if err != nil {
		return nil, fmt.Errorf("start the watchdog: %w", err)
	}
	g := &Group{watchdog, lifeline}
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = &syscall.SysProcAttr{}
	}
	cmd.SysProcAttr.Setpgid = true
	cmd.SysProcAttr.Pgid = watchdog.Process.Pid
	if err := cmd.Start(); err != nil {
		g.Close()
		return nil, err
	}
	return g, nil
}

// Terminate sends SIGTERM to the processes of the group.
func (g *Group) Terminate() { _ = syscall.Kill(-g.watchdog.Process.Pid, syscall.SIGTERM) }

// Kill kills the processes of the group.
func (g *Group) Kill() { _ = syscall.Kill(-g.watchdog.Process.Pid, syscall.SIGKILL) }

// Close kills the remaining processes of the group, and releases it.
func (g *Group) Close() {
	_ = g.lifeline.Close()
	_ = g.watchdog.Wait()
}
