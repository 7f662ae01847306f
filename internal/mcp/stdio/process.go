package stdio

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/base/procgroup"
	"github.com/psych-systems/psych-go/internal/mcp/processlimit"
	"github.com/psych-systems/psych-go/launcher"
	"github.com/psych-systems/psych-go/messages"
)

const (
	// grace is how long each step of a shutdown waits for the process to exit.
	grace = time.Second
	// drainTimeout limits reading after an exit, in case a detached child holds the pipe open.
	drainTimeout = 5 * time.Second
	// A process that has not responded is reported after slowStart, and then every slowStartInterval.
	slowStart         = 5 * time.Second
	slowStartInterval = 15 * time.Second
)

// Process is a running server and its children. It implements mcpwire.Process.
type Process struct {
	manager       *Manager
	key           messages.PoolKey
	permit        *processlimit.Permit
	config        launcher.Config
	cmd           *exec.Cmd
	group         *procgroup.Group
	stdin, stdout *os.File
	stderr        *tail
	// sandboxInfo is the pipe on which bwrap reports the sandbox's process ID. It is nil if there is no
	// sandbox.
	sandboxInfo *os.File
	// sandboxPID returns that ID, or 0 if it cannot be read.
	sandboxPID func() int
	// sandboxRoot returns the host's path to the sandbox's root directory.
	sandboxRoot func() string
	copies      copies
	// tempHome, if set, is removed when the process stops.
	tempHome *tempHome
	exited   chan struct{}
	stop     sync.Once
	// responded is closed, through firstOutput, when the process first writes to its standard output.
	responded   chan struct{}
	firstOutput sync.Once
}

func (p *Process) start(config launcher.Config, env Environment) (err error) {
	defer func() {
		if err != nil {
			p.cleanUp()
		}
	}()
	if config.Unavailable != "" {
		return errors.New(config.Unavailable)
	}
	p.config = config
	if p.cmd, err = p.command(config, env); err != nil {
		return err
	}
	defer closeFiles(p.cmd.ExtraFiles...)
	var input, output *os.File
	if input, p.stdin, err = os.Pipe(); err != nil {
		return err
	}
	defer closeFiles(input)
	if p.stdout, output, err = os.Pipe(); err != nil {
		return err
	}
	defer closeFiles(output)
	p.cmd.Stdin = input
	p.cmd.Stdout = output
	p.cmd.Stderr = p.stderr
	p.cmd.WaitDelay = grace
	started := make(chan error)
	go p.run(started)
	if err = <-started; err == nil {
		go p.reportSlowStart()
	}
	return err
}

// reportSlowStart logs a warning at intervals until the process has written its first output or exited.
func (p *Process) reportSlowStart() {
	started := time.Now()
	for delay := slowStart; ; delay = slowStartInterval {
		select {
		case <-p.responded:
			return
		case <-p.exited:
			return
		case <-time.After(delay):
		}
		p.manager.logger.Warn("stdio server is still starting; its first start may download it (limit: timeouts.connect)",
			zap.String("address", p.key.URL()), zap.Stringer("elapsed", time.Since(started).Round(time.Second)), zap.String("stderr", p.stderr.lastLine()))
	}
}

func (p *Process) command(config launcher.Config, env Environment) (cmd *exec.Cmd, err error) {
	home := ""
	if config.Home != "" {
		home, err = scopeDir(config.Home, p.key.Scope())
	} else if !config.Sandboxed() {
		if p.tempHome, err = newTempHome(); err == nil {
			home = p.tempHome.path()
		}
	}
	switch {
	case err != nil:
		return nil, err
	case config.Sandboxed():
		cmd, p.sandboxInfo, err = sandboxCommand(config, env, p.key.Scope(), home)
		p.sandboxPID = sync.OnceValue(func() int { return sandboxLeader(p.sandboxInfo) })
		p.sandboxRoot = func() string { return fmt.Sprintf("/proc/%d/root", p.sandboxPID()) }
		return cmd, err
	default:
		return directCommand(config, env, home)
	}
}

// run starts the process and waits for it. It holds its thread, because Linux kills the
// sandbox when the thread that started it exits.
func (p *Process) run(started chan<- error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	defer close(p.exited)
	var err error
	p.group, err = procgroup.Start(p.cmd)
	started <- err
	if err != nil {
		return
	}
	_ = p.cmd.Wait() // Stop reports ProcessState
	p.group.Kill()
	_ = p.stdout.SetReadDeadline(time.Now().Add(drainTimeout))
}

// Read reads the process's standard output.
func (p *Process) Read(b []byte) (int, error) {
	n, err := p.stdout.Read(b)
	p.firstOutput.Do(func() { close(p.responded) })
	return n, err
}

// Write writes to the process's standard input.
func (p *Process) Write(b []byte) (int, error) { return p.stdin.Write(b) }

// Secrets returns the texts to redact from the server's errors.
func (p *Process) Secrets() []string { return p.stderr.secrets }

// Retired is closed when a process with newer secrets has replaced this one.
func (p *Process) Retired() <-chan struct{} { return p.permit.Retired() }

// Stop ends the process and its children, logs its standard error and returns its exit
// status. The log entry is a warning if failed is true. Later calls only return the status.
func (p *Process) Stop(failed bool) string {
	p.stop.Do(func() {
		p.permit.Stopping()
		closeFiles(p.stdin)
		for _, escalate := range []func(){p.terminate, func() { _ = p.cmd.Process.Kill() }} {
			select {
			case <-p.exited:
			case <-time.After(grace):
				escalate()
			}
		}
		<-p.exited
		p.permit.Exited()
		p.group.Close()
		p.cleanUp()
		level := zap.InfoLevel
		if failed {
			level = zap.WarnLevel
		}
		stderr := p.stderr.String()
		cause := zap.Skip()
		if strings.HasPrefix(stderr, "bwrap: execvp") { // it says "No such file" of a file that the host has
			cause = zap.NamedError("cause", checkSandboxed(p.config))
		}
		p.manager.logger.Log(level, "stdio server exited", zap.String("address", p.key.URL()), zap.Stringer("scope", p.key.Scope()),
			zap.Stringer("status", p.cmd.ProcessState), zap.String("stderr", stderr), cause)
	})
	return p.cmd.ProcessState.String()
}

// terminate sends SIGTERM to the server and its children.
func (p *Process) terminate() {
	if p.sandboxInfo != nil {
		terminateSandbox(p.sandboxPID())
	} else {
		p.group.Terminate()
	}
}

func (p *Process) cleanUp() {
	closeFiles(p.stdin, p.stdout, p.sandboxInfo)
	if p.tempHome == nil {
		return
	}
	if err := p.tempHome.remove(); err != nil {
		p.manager.logger.Warn("cannot remove a stdio server's temporary home directory", zap.Error(err))
	}
}

// closeFiles closes files, which may be nil or already closed.
func closeFiles(files ...*os.File) {
	for _, file := range files {
		_ = file.Close()
	}
}

// directCommand returns the command of a launcher without a sandbox.
func directCommand(config launcher.Config, env Environment, home string) (*exec.Cmd, error) {
	defaults := map[string]string{"PATH": os.Getenv("PATH"), "HOME": home, "LANG": "C.UTF-8"}
	addPlatformVariables(defaults, home)
	variables := env.reveal(defaults)
	program, err := lookPath(config.Command[0], variables["PATH"])
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(program, config.Command[1:]...) //nolint:gosec,noctx // the operator's command; Process.Stop ends it
	cmd.Dir = cmp.Or(config.Dir, home)
	if _, err := os.Stat(cmd.Dir); err != nil { // Start would blame the program
		return nil, fmt.Errorf("working directory: %w", err)
	}
	for name, value := range variables {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	return cmd, nil
}

// CheckProgram returns why a launcher cannot start on this machine, as far as is known without starting it.
func CheckProgram(config launcher.Config) error {
	path, ownPath := config.Env["PATH"]
	switch {
	case config.Unavailable != "":
		return errors.New(config.Unavailable)
	case config.Sandboxed():
		return checkSandboxed(config)
	case path.Credential != "":
		return nil
	case !ownPath:
		path.Value = os.Getenv("PATH")
	}
	_, err := lookPath(config.Command[0], path.Value)
	return err
}

// lookPath is like [exec.LookPath], but searches the server's PATH.
func lookPath(program, path string) (string, error) {
	if filepath.IsAbs(program) {
		return exec.LookPath(program)
	}
	for _, dir := range filepath.SplitList(path) {
		if found, err := exec.LookPath(filepath.Join(dir, program)); err == nil && filepath.IsAbs(dir) {
			return found, nil
		}
	}
	return "", fmt.Errorf("program %q was not found in PATH", program)
}
