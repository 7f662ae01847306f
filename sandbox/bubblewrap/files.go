//go:build linux

package bubblewrap

import (
	"context"
	"os"
	"path/filepath"
	"strconv"

	"github.com/psych-systems/psych-go/sandbox"
)

// mounts describes the directories that hold a program's [sandbox.Files].
type mounts struct {
	// filesBytes is the size of the in-memory /files, or 0 if there is none.
	filesBytes int64
	// staging is the temporary directory of the host that holds the skills, or "". done ends its use.
	staging string
	done    func()
}

// newMounts prepares the directories of a program. The program may add limits.Disk bytes to its files.
func newMounts(ctx context.Context, files *sandbox.Files, limits sandbox.Limits) (m mounts, err error) {
	if files == nil {
		return m, nil
	}
	if files.HasFilesDir {
		m.filesBytes = limits.Disk
		for _, file := range files.Initial {
			m.filesBytes += file.Size + int64(os.Getpagesize())
		}
	}
	if len(files.Skills) == 0 {
		return m, nil
	}
	shared := files.SkillsCopy
	if shared == nil {
		shared = &sandbox.SharedDir{}
		shared.Release() // it ends with this program
	}
	m.staging, m.done, err = shared.Use(func() (string, func(), error) { return copySkills(ctx, files.Skills) })
	return m, err
}

// arguments returns the part of bwrap's command line that mounts the directories.
func (m mounts) arguments() (arguments []string) {
	if m.staging != "" {
		arguments = append(arguments, "--ro-bind", filepath.Join(m.staging, sandbox.SkillsDir), sandbox.SkillsDir)
	}
	if m.filesBytes > 0 {
		arguments = append(arguments, "--size", strconv.FormatInt(m.filesBytes, 10), "--tmpfs", sandbox.FilesDir,
			"--setenv", "PYTHONDONTWRITEBYTECODE", "1") // a script that imports a module from /files must not add __pycache__
	}
	return arguments
}

func (m mounts) release() {
	if m.done != nil {
		m.done()
	}
}
