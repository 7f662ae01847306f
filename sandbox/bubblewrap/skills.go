//go:build linux

package bubblewrap

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/psych-systems/psych-go/internal/core/skillcopy"
	"github.com/psych-systems/psych-go/sandbox"
)

// copySkills writes files to a new directory that only the users who run bwrap can enter. Skills are copied to the
// host's temporary directory, because bwrap takes at most 9,000 arguments, which is too few to pass each file as a
// descriptor.
func copySkills(ctx context.Context, files []sandbox.File) (_ string, remove func(), _ error) {
	lock, err := skillcopy.Create()
	if err != nil {
		return "", nil, err
	}
	dir := lock.Name()
	remove = func() {
		_ = os.RemoveAll(dir)
		_ = lock.Close()
	}
	if asRoot() {
		err = errors.Join(lock.Chown(-1, programGID), lock.Chmod(0o710))
	}
	for i := 0; i < len(files) && err == nil; i++ {
		err = copySkillFile(ctx, dir, files[i])
	}
	if err != nil {
		remove()
		return "", nil, err
	}
	return dir, remove, nil
}

// copySkillFile makes the file executable, because a skill does not record which files are scripts.
func copySkillFile(ctx context.Context, root string, file sandbox.File) error {
	if file.Path != filepath.Clean(file.Path) || !strings.HasPrefix(file.Path, sandbox.SkillsDir+"/") {
		return fmt.Errorf("%q is not a path below %s", file.Path, sandbox.SkillsDir)
	}
	const public = 0o755 // chmod overrides the umask
	path := filepath.Join(root, file.Path)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	for dir := filepath.Dir(path); dir != filepath.Clean(root); dir = filepath.Dir(dir) {
		if err := os.Chmod(dir, public); err != nil { //nolint:gosec // the sandbox's user must enter the directory
			return err
		}
	}
	out, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(file.Copy(ctx, out), out.Chmod(public), out.Close())
}
