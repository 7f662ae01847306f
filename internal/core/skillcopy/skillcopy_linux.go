package skillcopy

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/psych-systems/psych-go/sandbox"
)

const prefix = "psych-copy-"

// Create makes an empty directory for a copy, and returns it open. The directory counts as abandoned once the result is
// closed or the process exits.
func Create() (*os.File, error) {
	path, err := os.MkdirTemp("", prefix)
	if err != nil {
		return nil, err
	}
	dir, err := lock(path, unix.LOCK_EX)
	if err != nil {
		return nil, errors.Join(err, os.Remove(path))
	}
	return dir, nil
}

// lock locks a directory until the result is closed or the process exits.
func lock(path string, how int) (*os.File, error) {
	dir, err := os.OpenFile(path, os.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(dir.Fd()), how); err != nil {
		return nil, errors.Join(err, dir.Close())
	}
	return dir, nil
}

// RemoveAbandoned removes the copies that this user's crashed processes have left in the temporary directory.
func RemoveAbandoned() (failed error) {
	entries, _ := os.ReadDir(os.TempDir()) // without that directory there are no copies
	for _, entry := range entries {
		if !strings.HasPrefix(entry.Name(), prefix) {
			continue
		}
		path := filepath.Join(os.TempDir(), entry.Name())
		// A copy gets its first file only after it is locked.
		about, err := os.Lstat(filepath.Join(path, sandbox.SkillsDir))
		if err != nil || !ownedByUs(about) {
			continue
		}
		if dir, err := lock(path, unix.LOCK_EX|unix.LOCK_NB); err == nil {
			failed = errors.Join(failed, os.RemoveAll(path), dir.Close())
		}
	}
	return failed
}

func ownedByUs(about os.FileInfo) bool {
	stat, ok := about.Sys().(*syscall.Stat_t)
	return ok && int(stat.Uid) == os.Geteuid()
}
