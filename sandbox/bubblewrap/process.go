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

	"github.com/psych-systems/psych-go/internal/base/syscallfilter"
	"github.com/psych-systems/psych-go/sandbox"
)

// process is a program's tree of processes.
type process struct {
	command        *exec.Cmd
	conn           net.Conn
	stdout, stderr *stream
	group          *group
	// first is the first process within the sandbox, 0 where there was none.
	first int
	// exited is closed when nothing of the tree is left.
	exited chan struct{}
	err    error

	mu     sync.Mutex
	ended  bool
	limit  sandbox.Limit
	output atomic.Int64
}

// start begins a sandbox whose interpreter waits for its program.
func (s *Sandbox) start() (*process, error) {
	filter, err := filterFile()
	if err != nil {
		return nil, err
	}
	defer func() { _ = filter.Close() }()
	ours, theirs, err := pair()
	if err != nil {
		return nil, err
	}
	defer func() { _ = theirs.Close() }()
	told, teller, err := os.Pipe()
	if err != nil {
		return nil, errors.Join(err, ours.Close())
	}
	defer func() { _, _ = told.Close(), teller.Close() }()
	p := &process{conn: ours, exited: make(chan struct{})}
	p.stdout = &stream{of: p, most: s.options.Limits.Output}
	p.stderr = &stream{of: p, most: s.options.Limits.Output}
	arguments, err := s.arguments()
	if err != nil {
		return nil, errors.Join(err, ours.Close())
	}
	p.command = exec.Command(s.options.Bwrap, arguments...) //nolint:gosec,noctx // the operator's program; its end is this package's affair
	p.command.Env = []string{}
	p.command.Stdout, p.command.Stderr = p.stdout, p.stderr
	p.command.WaitDelay = lastWords
	p.command.ExtraFiles = []*os.File{theirs, filter, teller} // descriptors 3, 4 and 5
	p.command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if asRoot() {
		p.command.SysProcAttr.Credential = &syscall.Credential{Uid: nobody(), Gid: nobodies}
	}
	if s.options.Cgroup != "" {
		if p.group, err = newGroup(s.options.Cgroup, s.options.Limits); err != nil {
			return nil, errors.Join(err, ours.Close())
		}
		p.group.place(p.command.SysProcAttr)
	}
	if err := p.begin(told, teller); err != nil {
		p.group.remove()
		return nil, errors.Join(err, ours.Close())
	}
	return p, nil
}

// begin starts the command and waits for it on one thread, which lives as long: the
// kernel takes the end of a thread for the end of a parent, with which the sandbox dies.
func (p *process) begin(told, teller *os.File) error {
	started := make(chan error)
	go func() {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		if err := p.command.Start(); err != nil {
			started <- err
			return
		}
		_ = teller.Close()
		var descriptor int
		p.first, descriptor = firstOf(told)
		started <- nil
		p.err = p.command.Wait()
		waitFor(descriptor)
		p.group.remove()
		close(p.exited)
	}()
	return <-started
}

// startTime is how long bwrap may take to make a sandbox.
const startTime = 20 * time.Second

// firstOf is the first process within the sandbox, and a descriptor of it; 0 and -1 where
// bwrap ended before it had made one. The kernel ends everything in the sandbox with it, and it is
// gone only when all of that is (pid_namespaces(7)); bwrap itself may end before.
func firstOf(told *os.File) (pid, descriptor int) {
	var about struct {
		PID int `json:"child-pid"`
	}
	_ = told.SetReadDeadline(time.Now().Add(startTime))
	if err := json.NewDecoder(told).Decode(&about); err != nil || about.PID <= 0 {
		return 0, -1
	}
	descriptor, err := unix.PidfdOpen(about.PID, 0)
	if err != nil {
		return 0, -1 // it is gone already
	}
	return about.PID, descriptor
}

// waitFor ends the first process, and returns once it is gone.
func waitFor(first int) {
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
	// If this process is PID 1, it has inherited the sandbox's first process from bwrap.
	_ = unix.Waitid(unix.P_PIDFD, first, nil, unix.WEXITED|unix.WNOHANG, nil)
	_ = unix.Close(first)
}

// endsWithin reports whether nothing of the tree is left soon.
func (p *process) endsWithin(wait time.Duration) bool {
	select {
	case <-p.exited:
		return true
	case <-time.After(wait):
		return false
	}
}

// wait returns once nothing of the tree is left, and says how it ended, "" for in order.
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

// signalled is what bwrap adds to the signal that ended its child.
const (
	signalled = 128
	exitCPU   = "CPU time limit exceeded"
)

// end kills the tree, because of a limit or of nothing.
func (p *process) end(limit sandbox.Limit) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.ended {
		p.ended, p.limit = true, limit
	}
	p.group.kill()
	_ = p.command.Process.Kill()
	_ = p.conn.Close()
}

func (p *process) stopped() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.ended
}

// reason is the limit that ended the tree.
func (p *process) reason() sandbox.Limit {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.limit
}

// watch ends the tree with ctx, and when it uses too much as a whole. The returned
// function ends the watch.
func (p *process) watch(ctx context.Context, limits sandbox.Limits) (stop func()) {
	watching, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		often := time.NewTicker(watchEvery)
		defer often.Stop()
		for {
			select {
			case <-p.exited:
				return
			case <-watching.Done():
				if ctx.Err() != nil {
					p.end(sandbox.LimitWall)
				}
				return
			case <-often.C:
				if limit := usedBy(p.first).beyond(limits); limit != "" {
					p.end(limit)
					return
				}
			}
		}
	}()
	return func() { cancel(); <-done }
}

// stream keeps what a program prints, up to the limit that its streams share.
type stream struct {
	of   *process
	most int64
	mu   sync.Mutex
	kept bytes.Buffer
}

func (s *stream) Write(piece []byte) (int, error) {
	room := s.most - s.of.output.Add(int64(len(piece))) + int64(len(piece))
	s.mu.Lock()
	s.kept.Write(piece[:max(0, min(int64(len(piece)), room))])
	s.mu.Unlock()
	if room < int64(len(piece)) {
		s.of.end(sandbox.LimitOutput)
	}
	return len(piece), nil
}

func (s *stream) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return string(bytes.ToValidUTF8(s.kept.Bytes(), []byte("\uFFFD")))
}

// pair makes the two ends of a conversation.
func pair() (ours net.Conn, theirs *os.File, err error) {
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

// The users and the group of programs on a host that runs as root: from the range that
// Linux leaves to users who exist for a while only.
const (
	firstNobody = 61200
	nobodyCount = 4000
	nobodies    = 61199
)

var programs atomic.Uint32

// nobody is a user of no other program that runs.
func nobody() uint32 { return firstNobody + programs.Add(1)%nobodyCount }

// filterFile is the compiled filter in a file that bwrap reads.
func filterFile() (*os.File, error) {
	compiled, err := syscallfilter.Programs()
	if err != nil {
		return nil, err
	}
	return syscallfilter.MemoryFile(compiled)
}
