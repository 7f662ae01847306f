package deployment

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/tenant/pins"
)

const (
	// pinsLockTimeout limits the wait for another command that is writing the pins file.
	pinsLockTimeout = 10 * time.Second
	pinsLockPoll    = 50 * time.Millisecond
)

// Pins reads the configured pins file. A missing file is an error, because ignoring it would unpin every server.
func (d *Deployment) Pins() (psych.Pins, error) {
	if d.Config.Pins == "" {
		return psych.Pins{}, nil
	}
	data, err := ReadFile(d.Config.Pins, "the pins file")
	if errors.Is(err, fs.ErrNotExist) {
		err = invalid(err.Error()+"; create it with: runtime pin SPEC --config "+d.file, err)
	}
	if err != nil {
		return psych.Pins{}, err
	}
	return psych.ParsePins(d.Config.Pins, data)
}

// PinsToEdit reads the pins file for the command that writes it. A missing or empty file pins nothing.
func (d *Deployment) PinsToEdit() (*pins.Set, error) {
	if d.Config.Pins == "" {
		return nil, d.Errorf("the configuration names no pins file; add the line: pins: pins.yaml")
	}
	switch data, err := ReadFile(d.Config.Pins, "the pins file"); {
	case errors.Is(err, fs.ErrNotExist), err == nil && len(data) == 0:
		return pins.NewSet(), nil
	case err != nil:
		return nil, err
	default:
		return pins.Parse(d.Config.Pins, data)
	}
}

// EditPins atomically replaces the pins file with the result of edit, and returns the earlier pins. The new
// content is written to a lock file and then renamed, so concurrent commands do not lose each other's entries.
func (d *Deployment) EditPins(ctx context.Context, edit func(*pins.Set) *pins.Set) (before *pins.Set, err error) {
	path := d.Config.Pins
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	lock, err := createLock(ctx, path+".lock")
	if err != nil {
		return nil, invalid(fmt.Sprintf("cannot write the pins file: %v", err), err)
	}
	defer func() {
		if err != nil {
			_ = lock.Close()
			_ = os.Remove(lock.Name())
		}
	}()
	if before, err = d.PinsToEdit(); err != nil {
		return nil, err
	}
	data, err := edit(before).Encode()
	if err != nil {
		return nil, err
	}
	if info, err := os.Stat(path); err == nil {
		_ = lock.Chmod(info.Mode().Perm()) // not every file system has modes
	}
	_, err = lock.Write(data)
	if err = errors.Join(err, lock.Sync(), lock.Close()); err == nil {
		err = os.Rename(lock.Name(), path)
	}
	if err != nil {
		return nil, invalid(fmt.Sprintf("cannot write the pins file: %v", err), err)
	}
	return before, nil
}

// createLock creates a file, and waits while it exists.
func createLock(ctx context.Context, path string) (*os.File, error) {
	for deadline := time.Now().Add(pinsLockTimeout); ; {
		file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644) //nolint:gosec // pins hold no secret, and the serving user must read them
		switch {
		case !errors.Is(err, fs.ErrExist):
			return file, err
		case time.Now().After(deadline):
			return nil, fmt.Errorf("%s exists; delete it unless another runtime pin is running", path)
		}
		if err := backoff.Sleep(ctx, pinsLockPoll); err != nil {
			return nil, err
		}
	}
}
