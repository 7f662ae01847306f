package commands_test

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

const (
	columns = 100
	// screenTimeout only ends a test that would otherwise hang.
	screenTimeout = 2 * time.Minute
)

// tty is a command that runs on a pseudo-terminal.
type tty struct {
	t      *testing.T
	cmd    *exec.Cmd
	master *os.File
	output []byte
}

func (p *project) onTerminal(args ...string) *tty {
	t := p.t
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR|syscall.O_NOCTTY, 0)
	check(t, err)
	s := &tty{t: t, master: master, cmd: exec.CommandContext(t.Context(), testenv.RuntimeBinary(t), args...)}
	var number int
	s.control(func(fd int) (err error) {
		number, err = unix.IoctlGetInt(fd, unix.TIOCGPTN)
		return cmp.Or(err, unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0), unix.IoctlSetWinsize(fd, unix.TIOCSWINSZ, &unix.Winsize{Row: 50, Col: columns}))
	})
	slave, err := os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|syscall.O_NOCTTY, 0)
	check(t, err)
	s.cmd.Dir, s.cmd.Env = p.dir, append([]string{"TERM=xterm", "USER=ann", "TMPDIR=" + t.TempDir()}, p.env...)
	s.cmd.Stdin, s.cmd.Stdout, s.cmd.Stderr = slave, slave, slave
	s.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	check(t, cmp.Or(s.cmd.Start(), slave.Close()))
	t.Cleanup(func() { _, _ = s.cmd.Wait(), master.Close() })
	return s
}

// control uses the master's descriptor without making it blocking.
func (s *tty) control(use func(fd int) error) {
	raw, err := s.master.SyscallConn()
	check(s.t, err)
	check(s.t, raw.Control(func(fd uintptr) { check(s.t, use(int(fd))) }))
}

func (s *tty) press(keys string) {
	_, err := s.master.WriteString(keys)
	check(s.t, err)
}

func (s *tty) readMore() error {
	check(s.t, s.master.SetReadDeadline(time.Now().Add(screenTimeout)))
	buffer := make([]byte, 4096)
	n, err := s.master.Read(buffer)
	s.output = append(s.output, buffer[:n]...)
	return err
}

// expect waits until the screen matches a pattern, in which "." also matches a line break.
func (s *tty) expect(pattern string) []string {
	s.t.Helper()
	wanted := regexp.MustCompile("(?s)" + pattern)
	for deadline := time.Now().Add(screenTimeout); ; {
		if found := wanted.FindStringSubmatch(s.screen()); found != nil {
			return found
		}
		if err := s.readMore(); err != nil || time.Now().After(deadline) {
			s.t.Fatalf("the screen does not match %s (%v):\n%s", pattern, err, s.screen())
		}
	}
}

// answer waits until a label is the last text on the screen, and then types a line.
func (s *tty) answer(pattern, line string) {
	s.t.Helper()
	s.expect(pattern + "$")
	s.press(line + "\r")
}

// exit waits for the command's end, checks that it has restored the terminal, and returns the screen.
func (s *tty) exit(code int) string {
	s.t.Helper()
	err := s.readMore()
	for ; err == nil; err = s.readMore() {
	}
	if os.IsTimeout(err) {
		s.t.Fatalf("the command does not exit:\n%s", s.screen())
	}
	if _ = s.cmd.Wait(); s.cmd.ProcessState.ExitCode() != code {
		s.t.Fatalf("%v, want exit code %d:\n%s", s.cmd.ProcessState, code, s.screen())
	}
	s.control(func(fd int) error {
		state, err := unix.IoctlGetTermios(fd, unix.TCGETS)
		if err == nil && state.Lflag&unix.ECHO == 0 {
			s.t.Error("the terminal was left in raw mode")
		}
		return err
	})
	s.t.Log("\n" + s.screen())
	return s.screen()
}

var terminalToken = regexp.MustCompile(`(?s)\x1b\[\??(\d*)([A-Za-z])|.`)

// screen emulates a terminal with unlimited rows, and returns its text without trailing spaces.
func (s *tty) screen() string {
	rows, x, y := [][]rune{nil}, 0, 0
	for _, token := range terminalToken.FindAllStringSubmatch(string(s.output), -1) {
		n, _ := strconv.Atoi(cmp.Or(token[1], "1"))
		switch {
		case token[0] == "\r":
			x = 0
		case token[0] == "\n":
			y++
		case token[2] == "A":
			y = max(y-n, 0)
		case token[2] == "B":
			y += n
		case token[2] == "C":
			x += n
		case token[2] == "D":
			x = max(x-n, 0)
		case token[2] == "K":
			rows[y] = rows[y][:min(x, len(rows[y]))]
		case token[2] == "":
			if x >= columns {
				x, y, rows = 0, y+1, append(rows, nil)
			}
			for len(rows[y]) <= x {
				rows[y] = append(rows[y], ' ')
			}
			rows[y][x] = []rune(token[0])[0]
			x++
		}
		for len(rows) <= y {
			rows = append(rows, nil)
		}
	}
	var text strings.Builder
	for _, row := range rows {
		text.WriteString(strings.TrimRight(string(row), " ") + "\n")
	}
	return strings.TrimRight(text.String(), "\n")
}
