package stdio

import (
	"crypto/rand"
	"errors"
	"os"
	"path"
	"slices"
	"sync"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/launcher"
)

var (
	errNoSpace = failure.New(failure.KindBusy, "other calls use the process's space for files", nil)
	errExited  = failure.New(failure.KindBusy, "the process has exited", nil)
)

// copies lists the files that calls have given to a sandboxed process, oldest first. Together they have the limits of a
// conversation's files. They are in the sandbox's memory, so they end with the process even if the runtime crashes.
type copies struct {
	mu    sync.Mutex
	list  []fileCopy
	bytes int
}

type fileCopy struct {
	// call identifies the call, and dir is the directory that holds only this file.
	call, dir string
	size      int
	// released means that a newer copy may take this one's space.
	released bool
}

// PlaceFile copies a call's file into the sandbox, and returns its path there. [Process.ReleaseFiles] must follow, even
// after an error.
func (p *Process) PlaceFile(call, name string, data []byte) (string, error) {
	p.copies.mu.Lock()
	defer p.copies.mu.Unlock()
	root, err := p.openScratch()
	if err != nil {
		return "", err
	}
	defer func() { _ = root.Close() }()
	for p.copies.bytes+len(data) > filename.MaxConversationBytes || len(p.copies.list) >= filename.MaxConversationFiles {
		oldest := slices.IndexFunc(p.copies.list, func(copied fileCopy) bool { return copied.released })
		if oldest < 0 {
			return "", errNoSpace
		}
		p.removeCopy(oldest)
	}
	dir := "sent-" + rand.Text()
	if err := root.Mkdir(dir, 0o700); err != nil {
		return "", err
	}
	p.copies.list = append(p.copies.list, fileCopy{call: call, dir: dir, size: len(data)})
	p.copies.bytes += len(data)
	if err := writeCopy(root, path.Join(dir, name), data); err != nil {
		return "", err
	}
	return path.Join(scratchDir(p.config), dir, name), nil
}

// writeCopy creates a read-only file. The server may have changed the directory since its creation, so writeCopy fails if
// name exists or leads out of root.
func writeCopy(root *os.Root, name string, data []byte) error {
	file, err := root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o400)
	if err != nil {
		return err
	}
	_, err = file.Write(data)
	return errors.Join(err, file.Close())
}

// ReleaseFiles removes the copies of a call. With keep, they stay until newer ones need their space.
func (p *Process) ReleaseFiles(call string, keep bool) {
	p.copies.mu.Lock()
	defer p.copies.mu.Unlock()
	for i, copied := range slices.Backward(p.copies.list) {
		switch {
		case copied.call != call:
		case keep:
			p.copies.list[i].released = true
		default:
			p.removeCopy(i)
		}
	}
}

func (p *Process) removeCopy(i int) {
	removed := p.copies.list[i]
	p.copies.list = slices.Delete(p.copies.list, i, i+1)
	p.copies.bytes -= removed.size
	root, err := p.openScratch()
	if err == nil {
		err = errors.Join(root.RemoveAll(removed.dir), root.Close())
	}
	if err != nil && !errors.Is(err, errExited) {
		p.manager.logger.Warn("cannot remove a file from a stdio server's sandbox", zap.String("address", p.key.URL()))
	}
}

// scratchDir returns a directory of a launcher's sandbox that is in memory, or "" if there is none. It prefers the home
// directory, because some servers read only below their working directory.
func scratchDir(config launcher.Config) string {
	if !config.Sandboxed() {
		return ""
	}
	if config.Home == "" {
		return sandboxHome
	}
	for _, dir := range []string{"/tmp", "/dev/shm"} {
		overlaps := func(mount launcher.Mount) bool { return contains(mount.Target, dir) || contains(dir, mount.Target) }
		if !slices.ContainsFunc(config.Mounts, overlaps) {
			return dir
		}
	}
	return ""
}

// openScratch opens the [scratchDir] from outside the sandbox. That directory is a mount point in a read-only parent, so
// the server cannot replace it with a link. [os.Root] follows no link that leads out of it.
func (p *Process) openScratch() (*os.Root, error) {
	dir := scratchDir(p.config)
	if dir == "" {
		return nil, errors.New("the process has no sandbox with a directory in memory")
	}
	root, err := os.OpenRoot(p.sandboxRoot() + dir)
	select {
	case <-p.exited: // its ID may belong to another process by now
		if err == nil {
			_ = root.Close()
		}
		return nil, errExited
	default:
		return root, err
	}
}
