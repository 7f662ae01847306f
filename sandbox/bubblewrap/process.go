//go:build linux

package bubblewrap

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/psych-systems/psych-go/internal/base/procgroup"
	"github.com/psych-systems/psych-go/internal/base/syscallfilter"
	"github.com/psych-systems/psych-go/sandbox"
)

// process is the process tree of one program.
type process struct {
	command        *exec.Cmd
	conn           net.Conn
	stdout, stderr *stream
	group          *group
	// initPID is the host's PID for the sandbox's init process, or 0 if it never started.
	initPID int
	// exited is closed when all processes of the tree have exited.
	exited chan struct{}
	err    error

	mu     sync.Mutex
	killed bool
	limit  sandbox.Limit
	output atomic.Int64
}

// start creates a sandbox whose interpreter waits for its program.
func (s *Sandbox) start(program sandbox.Program, mounted mounts) (*process, error) {
	filter, err := filterFile()
	if err != nil {
		return nil, err
	}
	defer func() { _ = filter.Close() }()
	ours, theirs, err := socketPair()
	if err != nil {
		return nil, err
	}
	defer func() { _ = theirs.Close() }()
	infoReader, infoWriter, err := os.Pipe()
	if err != nil {
		return nil, errors.Join(err, ours.Close())
	}
	defer func() {
		_ = infoReader.Close()
		_ = infoWriter.Close()
	}()
	p := &process{conn: ours, exited: make(chan struct{})}
	p.stdout = &stream{process: p, limit: s.options.Limits.Output}
	p.stderr = &stream{process: p, limit: s.options.Limits.Output}
	arguments, err := s.arguments(program, mounted)
	if err != nil {
		return nil, errors.Join(err, ours.Close())
	}
	p.command = exec.Command(s.options.Bwrap, arguments...) //nolint:gosec,noctx // the operator's program; this package kills it
	p.command.Env = []string{}
	p.command.Stdout = p.stdout
	p.command.Stderr = p.stderr
	p.command.WaitDelay = exitGrace
	p.command.ExtraFiles = []*os.File{theirs, filter, infoWriter} // descriptors 3, 4 and 5
	p.command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if asRoot() {
		p.command.SysProcAttr.Credential = &syscall.Credential{Uid: nextUID(), Gid: programGID}
	}
	if s.options.Cgroup != "" {
		limits := s.options.Limits
		limits.Disk += mounted.filesBytes
		if p.group, err = newGroup(s.options.Cgroup, limits); err != nil {
			return nil, errors.Join(err, ours.Close())
		}
		p.group.attach(p.command.SysProcAttr)
	}
	if err := p.launch(infoReader, infoWriter); err != nil {
		p.group.remove()
		return nil, errors.Join(err, ours.Close())
	}
	return p, nil
}

// launch starts the command and waits for it on one locked thread. The kernel treats the exit of that thread
// as the parent's death, which kills the sandbox.
func (p *process) launch(infoReader, infoWriter *os.File) error {
	started := make(chan error)
	go func() {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		killRest, err := startWatched(p.command)
		if err != nil {
			started <- err
			return
		}
		_ = infoWriter.Close()
		var descriptor int
		p.initPID, descriptor = openInit(infoReader)
		started <- nil
		p.err = p.command.Wait()
		killRest()
		killInit(descriptor)
		p.group.remove()
		close(p.exited)
	}()
	return <-started
}

// startWatched starts bwrap in a process group that is killed when this process exits, or when killRest is called.
//
// The sandbox's init process first waits for bwrap to let it continue, and applies --die-with-parent only much later. If
// bwrap dies in between, alone or because this process has died, init waits forever. At that time it is still in bwrap's
// process group.
func startWatched(command *exec.Cmd) (killRest func(), err error) {
	watched, err := procgroup.Start(command)
	if errors.Is(err, procgroup.ErrNoShell) {
		// A minimal image may have Python but no shell. An idle leftover process is no reason to reject its programs.
		return func() {}, command.Start()
	}
	if err != nil {
		return nil, err
	}
	return func() {
		watched.Kill()
		watched.Close()
	}, nil
}

// startTimeout limits the time for bwrap to create a sandbox.
const startTimeout = 20 * time.Second

// openInit returns the PID and a pidfd of the sandbox's init process, or 0 and -1 if bwrap exited first.
// Killing init kills the whole sandbox, and init exits last (pid_namespaces(7)). bwrap itself may exit
// earlier.
func openInit(infoReader *os.File) (pid, descriptor int) {
	var about struct {
		PID int `json:"child-pid"`
	}
	_ = infoReader.SetReadDeadline(time.Now().Add(startTimeout))
	if err := json.NewDecoder(infoReader).Decode(&about); err != nil || about.PID <= 0 {
		return 0, -1
	}
	descriptor, err := unix.PidfdOpen(about.PID, 0)
	if err != nil {
		return 0, -1 // it has already exited
	}
	return about.PID, descriptor
}

// killInit kills the init process and waits for it to exit.
func killInit(first int) {
	if first < 0 {
		return
	}
	_ = unix.PidfdSendSignal(first, unix.SIGKILL, nil, 0)
	for {
		_, err := unix.Poll([]unix.PollFd{{Fd: int32(first), Events: unix.POLLIN}}, -1) //nolint:gosec // a descriptor is small
		if !errors.Is(err, unix.EINTR) {
			break
		}
	}
	// If this process is PID 1, it has inherited the sandbox's init process from bwrap and must reap it.
	_ = unix.Waitid(unix.P_PIDFD, first, nil, unix.WEXITED|unix.WNOHANG, nil)
	_ = unix.Close(first)
}

// exitsWithin reports whether the whole tree exits within the timeout.
func (p *process) exitsWithin(wait time.Duration) bool {
	select {
	case <-p.exited:
		return true
	case <-time.After(wait):
		return false
	}
}

// wait waits for the whole tree to exit and describes an abnormal exit. Otherwise it returns "".
func (p *process) wait() string {
	<-p.exited
	exited, failed := errors.AsType[*exec.ExitError](p.err)
	switch {
	case !failed, p.stopped():
		return ""
	case exited.ExitCode() == signalled+int(syscall.SIGXCPU):
		return exitCPU
	case exited.ExitCode() > signalled:
		return syscall.Signal(exited.ExitCode() - signalled).String()
	default:
		return fmt.Sprintf("exit status %d", exited.ExitCode())
	}
}

// signalled is the offset that bwrap adds to a fatal signal's number to form its exit code.
const (
	signalled = 128
	exitCPU   = "CPU time limit exceeded"
)

// kill kills the tree. limit is the cause, and may be empty.
func (p *process) kill(limit sandbox.Limit) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.killed {
		p.killed = true
		p.limit = limit
	}
	p.group.kill()
	_ = p.command.Process.Kill()
	_ = p.conn.Close()
}

func (p *process) stopped() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.killed
}

// reason returns the limit that killed the tree, if any.
func (p *process) reason() sandbox.Limit {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.limit
}

// watch kills the tree when ctx is done or its total usage exceeds a limit. Call stop to end the watch.
func (p *process) watch(ctx context.Context, limits sandbox.Limits) (stop func()) {
	watching, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		ticker := time.NewTicker(pollInterval)
		defer ticker.Stop()
		for {
			select {
			case <-p.exited:
				return
			case <-watching.Done():
				if ctx.Err() != nil {
					p.kill(sandbox.LimitWall)
				}
				return
			case <-ticker.C:
				if limit := treeUsage(p.initPID).exceeded(limits); limit != "" {
					p.kill(limit)
					return
				}
			}
		}
	}()
	return func() { cancel(); <-done }
}

// stream captures stdout or stderr, up to the limit that both share.
type stream struct {
	process *process
	limit   int64
	mu      sync.Mutex
	kept    bytes.Buffer
}

func (s *stream) Write(chunk []byte) (int, error) {
	room := s.limit - s.process.output.Add(int64(len(chunk))) + int64(len(chunk))
	s.mu.Lock()
	s.kept.Write(chunk[:max(0, min(int64(len(chunk)), room))])
	s.mu.Unlock()
	if room < int64(len(chunk)) {
		s.process.kill(sandbox.LimitOutput)
	}
	return len(chunk), nil
}

func (s *stream) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return string(bytes.ToValidUTF8(s.kept.Bytes(), []byte("\uFFFD")))
}

// socketPair returns the two ends of the protocol connection.
func socketPair() (ours net.Conn, theirs *os.File, err error) {
	ends, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, err
	}
	own := os.NewFile(uintptr(ends[0]), "conversation")
	theirs = os.NewFile(uintptr(ends[1]), "conversation")
	defer func() { _ = own.Close() }()
	if ours, err = net.FileConn(own); err != nil {
		return nil, nil, errors.Join(err, theirs.Close())
	}
	return ours, theirs, nil
}

// The user and group IDs of programs if the host runs as root. They are in the range that is reserved for
// dynamic users.
const (
	firstUID   = 61200
	uidCount   = 4000
	programGID = 61199
)

var programs atomic.Uint32

// nextUID returns a user ID that no other running program has.
func nextUID() uint32 { return firstUID + programs.Add(1)%uidCount }

// filterFile returns a file with the compiled seccomp filter for bwrap.
func filterFile() (*os.File, error) {
	compiled, err := syscallfilter.Programs()
	if err != nil {
		return nil, err
	}
	return syscallfilter.MemoryFile(compiled)
}
