//go:build linux && !race

package memory_test

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"syscall"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// cgroup is a memory cgroup with a hard limit and no swap.
type cgroup struct {
	directory string
	// events is the file that counts the kernel's out-of-memory kills.
	events string
}

// newCgroup creates a child of the test's own cgroup, whose limits therefore still apply. In cgroup v2, the children of
// a cgroup that has processes cannot have a memory cap, so PSYCH_MEMORY_CGROUP may name the directory of another parent.
func newCgroup(t *testing.T, limit int) cgroup {
	t.Helper()
	testenv.Heavy(t, "moves gigabytes through a process under a memory cap")
	own := readFile(t, "/proc/self/cgroup")
	parent, limitFile, events := "/sys/fs/cgroup", "memory.max", "memory.events"
	swapFile, swapLimit := "memory.swap.max", 0
	path := regexp.MustCompile(`(?m)^\d+:memory:(.*)$`).FindStringSubmatch(own)
	if path != nil { // cgroup v1
		parent, limitFile, events = "/sys/fs/cgroup/memory", "memory.limit_in_bytes", "memory.oom_control"
		swapFile, swapLimit = "memory.memsw.limit_in_bytes", limit
	} else if path = regexp.MustCompile(`(?m)^0::(.*)$`).FindStringSubmatch(own); path == nil {
		testenv.Unavailable(t, "this process has no memory cgroup")
	}
	parent = cmp.Or(os.Getenv("PSYCH_MEMORY_CGROUP"), filepath.Join(parent, path[1]))
	directory, err := os.MkdirTemp(parent, "psych-test-")
	if err != nil {
		testenv.Unavailable(t, "cannot create a cgroup: "+err.Error())
	}
	t.Cleanup(func() { check(t, os.Remove(directory)) })
	group := cgroup{directory, filepath.Join(directory, events)}
	if err := group.set(limitFile, limit); err != nil {
		testenv.Unavailable(t, "cannot set a memory cap; on cgroup v2, set PSYCH_MEMORY_CGROUP: "+err.Error())
	}
	// The file is missing if the kernel does not account for swap.
	if err := group.set(swapFile, swapLimit); !errors.Is(err, os.ErrNotExist) {
		check(t, err)
	}
	return group
}

func (c cgroup) set(name string, value int) error {
	file, err := os.OpenFile(filepath.Join(c.directory, name), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = fmt.Fprint(file, value)
	return errors.Join(err, file.Close())
}

// command returns a command that joins the cgroup before it executes the program. The program
// has the Go runtime's default settings, so it must discover the cap itself.
func (c cgroup) command(t *testing.T, words ...string) *exec.Cmd {
	shell := []string{"-c", `echo $$ >"$0/cgroup.procs" && exec "$@"`, c.directory}
	command := exec.CommandContext(t.Context(), "sh", append(shell, words...)...)
	command.Env = append(os.Environ(), "GOGC=", "GOMEMLIMIT=")
	command.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return command
}

func (c cgroup) kills(t *testing.T) int { return readCounter(t, c.events, "oom_kill") }

// readCounter returns the number that follows name in a file of the kernel.
func readCounter(t *testing.T, path, name string) int {
	t.Helper()
	match := regexp.MustCompile(`(?m)^` + name + `\s+(\d+)`).FindStringSubmatch(readFile(t, path))
	if match == nil {
		t.Fatalf("%s has no %s", path, name)
	}
	value, err := strconv.Atoi(match[1])
	check(t, err)
	return value
}
