package sandbox

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"

	"github.com/psych-systems/psych-go/internal/base/panics"
)

// The directories in which a program finds its [Files].
const (
	FilesDir  = "/files"
	SkillsDir = "/skills"
)

// Files holds the files of a program. A [Sandbox] that does not support them ignores them.
//
// A sandbox that does provides Skills read-only in [SkillsDir]. If HasFilesDir is set, it also provides an empty,
// writable [FilesDir], and calls [ConverseWithFiles], which fills that directory. The host never reads it: the
// interpreter sends each change to a regular file as a [Call] with a [Change].
type Files struct {
	// Skills lists the files below SkillsDir.
	Skills []File
	// SkillsCopy, if not nil, is shared by programs that have the same Skills. A sandbox may keep their files there.
	SkillsCopy *SharedDir
	// HasFilesDir reports that the program has a FilesDir, which starts with the files in Initial.
	HasFilesDir bool
	Initial     []File
	// MaxFileBytes limits the size of a file that the program saves.
	MaxFileBytes int64
	// SaveBefore names the tools that use the files, such as read_file. The program saves its changes before it
	// calls one of them, and when it ends. An element that ends in a colon, such as "base64:", instead selects the
	// calls with a value that starts with it and FilesDir.
	SaveBefore []string
	// Reserve, if not nil, is called before the content of a change is read into memory. It may block. The program
	// has at most one change in flight.
	Reserve func(ctx context.Context, bytes int64) error
}

// File is a regular file that a program can read.
type File struct {
	// Path is absolute and clean, as in "/skills/pdf/SKILL.md".
	Path string `json:"path"`
	Size int64  `json:"size"`
	// Copy writes the content to w. It must not be called concurrently with that of another file.
	Copy func(ctx context.Context, w io.Writer) error `json:"-"`
}

// Change is a program's change to a file below [FilesDir]. It is not validated.
type Change struct {
	Path    string
	Deleted bool
	Data    []byte
	// Base is the SHA-256 digest, in hexadecimal, of the content that the program changed, or "" for a new file.
	Base string
}

// savedDisks limits the total size of a program's changes, as a multiple of [Limits.Disk]. A file can be saved
// repeatedly, and the host stores each version.
const savedDisks = 4

// ConverseWithFiles runs the host side of the sandbox protocol, for an implementation of [Sandbox]. It gives the program
// the files in [Files.Initial], and receives its changes. When the program finishes, exceeds a protocol limit or violates
// the protocol, it closes conn. To cancel it, close conn or kill the interpreter. The error is an [*Absent], a [*Gone], or
// that of a file's Copy.
func ConverseWithFiles(ctx context.Context, conn io.ReadWriteCloser, program Program, limits Limits, ask func(Call)) (Result, error) {
	c := newConversation(conn, limits, ask)
	if program.Files != nil && program.Files.HasFilesDir {
		c.files = program.Files
	}
	result, err := c.run(ctx, program)
	if c.copyErr != nil {
		return Result{}, c.copyErr
	}
	return result, err
}

// filesFrame describes FilesDir to the interpreter. The contents follow the program's frame, in order.
type filesFrame struct {
	Initial    []File   `json:"initial,omitempty"`
	Largest    int64    `json:"largest"`
	SaveBefore []string `json:"save_before,omitempty"`
}

func (c *conversation) filesFrame() *filesFrame {
	if c.files == nil {
		return nil
	}
	return &filesFrame{c.files.Initial, c.files.MaxFileBytes, c.files.SaveBefore}
}

// writeFiles sends the contents of the initial files, and reports whether it succeeded.
func (c *conversation) writeFiles(ctx context.Context) bool {
	if c.files == nil {
		return true
	}
	for _, file := range c.files.Initial {
		out := &countingWriter{to: c.conn}
		err := panics.Do(panics.LoggerFrom(ctx), func() error { return file.Copy(ctx, out) })
		if out.err != nil || ctx.Err() != nil {
			return false // listen detects the cause
		}
		if err == nil && out.bytes != file.Size {
			err = fmt.Errorf("%s has %d bytes instead of %d", file.Path, out.bytes, file.Size)
		}
		if err != nil {
			c.copyErr = err
			_ = c.conn.Close()
			return false
		}
	}
	return true
}

type countingWriter struct {
	to    io.Writer
	bytes int64
	err   error
}

func (w *countingWriter) Write(data []byte) (n int, err error) {
	if len(data) > 0 {
		n, w.err = w.to.Write(data)
		w.bytes += int64(n)
	}
	return n, w.err
}

// readChange reads the content that follows the frame of a change. It returns the Result that terminates the program
// if the change breaks the protocol or a limit.
func (c *conversation) readChange(ctx context.Context, n int, sent changeFrame) (*Change, Result, error) {
	c.mu.Lock()
	inFlight := c.open[c.lastChange]
	c.mu.Unlock()
	impossibleSize := sent.Size < 0 || (sent.Deleted && sent.Size > 0)
	switch {
	case c.files == nil || !strings.HasPrefix(sent.Path, FilesDir+"/"):
		return nil, protocolViolation(errors.New("it changed a file outside of " + FilesDir)), nil
	case inFlight || impossibleSize || sent.Size > c.files.MaxFileBytes:
		return nil, protocolViolation(errors.New("it sent an invalid change to a file")), nil
	case c.saved+sent.Size > savedDisks*c.limits.Disk:
		return nil, Result{Limit: LimitDisk}, nil
	}
	c.lastChange = n
	c.saved += sent.Size
	if c.files.Reserve != nil {
		if err := c.files.Reserve(ctx, sent.Size); err != nil {
			return nil, Result{}, &Gone{err}
		}
	}
	change := &Change{Path: sent.Path, Deleted: sent.Deleted, Base: sent.Base, Data: make([]byte, sent.Size)}
	if _, err := io.ReadFull(c.lines, change.Data); err != nil {
		return nil, Result{}, &Gone{err}
	}
	return change, Result{}, nil
}

// SharedDir is a directory of the host that programs with the same files use, so that those are written once. The zero
// value has no directory yet. It is safe for concurrent use.
type SharedDir struct {
	mu     sync.Mutex
	users  int
	closed bool
	path   string
	remove func()
}

// Use returns the directory's path, which is valid until done is called. If there is no directory, it calls create,
// which also returns the function that removes it.
func (d *SharedDir) Use(create func() (path string, remove func(), err error)) (path string, done func(), err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.remove == nil {
		path, remove, err := create()
		if err != nil {
			return "", nil, err
		}
		d.path = path
		d.remove = remove
	}
	d.users++
	return d.path, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.users--
		d.removeIfUnused()
	}, nil
}

// Release removes the directory once no program uses it. A later program gets a directory that ends with it.
func (d *SharedDir) Release() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.closed = true
	d.removeIfUnused()
}

func (d *SharedDir) removeIfUnused() {
	if d.closed && d.users == 0 && d.remove != nil {
		d.remove()
		d.remove = nil
	}
}
