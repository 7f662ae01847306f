//go:build linux

package bubblewrap

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/sandbox"
)

// group is the cgroup (v2) of one program. It is nil if no cgroup is configured.
type group struct {
	path      string
	directory *os.File
}

// newGroup creates a cgroup with a program's limits in a delegated directory. Its memory limit covers the
// processes, the workspace and the kernel's overhead for both.
func newGroup(delegated string, limits sandbox.Limits) (*group, error) {
	path, err := os.MkdirTemp(delegated, "program-")
	if err != nil {
		return nil, cgroupError(delegated, err)
	}
	g := &group{path: path}
	for _, bound := range []struct{ controller, file, value string }{
		{"memory", "memory.max", strconv.FormatInt(limits.Memory+limits.Disk, 10)},
		{"memory", "memory.swap.max", "0"},
		{"pids", "pids.max", strconv.Itoa(limits.Processes + bwrapProcesses)},
	} {
		err := os.WriteFile(filepath.Join(path, bound.file), []byte(bound.value), 0)
		if err != nil && !(bound.file == "memory.swap.max" && errors.Is(err, os.ErrNotExist)) {
			g.remove()
			return nil, cgroupError(delegated, err)
		}
	}
	if g.directory, err = os.Open(path); err != nil {
		g.remove()
		return nil, cgroupError(delegated, err)
	}
	return g, nil
}

// bwrapProcesses is the number of processes that bwrap adds to the program's own.
const bwrapProcesses = 2

func cgroupError(delegated string, err error) error {
	return unavailable(failure.KindAccessDenied, fmt.Sprintf(
		"cannot create a cgroup with the memory and pids controllers in %s: %v", delegated, err), err)
}

// attach makes a command start inside the group.
func (g *group) attach(attributes *syscall.SysProcAttr) {
	attributes.UseCgroupFD = true
	attributes.CgroupFD = int(g.directory.Fd())
}

// kill kills every process in the group.
func (g *group) kill() {
	if g != nil {
		_ = os.WriteFile(filepath.Join(g.path, "cgroup.kill"), []byte("1"), 0)
	}
}

// remove deletes the group. Its processes must have exited.
func (g *group) remove() {
	if g == nil {
		return
	}
	if g.directory != nil {
		_ = g.directory.Close()
	}
	_ = unix.Rmdir(g.path)
}

// checkCgroup verifies that a delegated directory is a cgroup with the required controllers.
func checkCgroup(delegated string) error {
	var about unix.Statfs_t
	if err := unix.Statfs(delegated, &about); err != nil {
		return cgroupError(delegated, err)
	}
	if about.Type != unix.CGROUP2_SUPER_MAGIC {
		return cgroupError(delegated, errors.New("not a cgroup v2 directory"))
	}
	given, err := os.ReadFile(filepath.Join(delegated, "cgroup.subtree_control"))
	if err != nil {
		return cgroupError(delegated, err)
	}
	for _, controller := range []string{"memory", "pids"} {
		if !strings.Contains(" "+strings.TrimSpace(string(given))+" ", " "+controller+" ") {
			return cgroupError(delegated, fmt.Errorf("its cgroup.subtree_control does not enable %s", controller))
		}
	}
	return nil
}
