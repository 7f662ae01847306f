package memories

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/internal/core/filetree"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// The limits of one file, and of all memories of one principal. Writers that race may each exceed a principal's limits
// by one file.
const (
	MaxFileBytes = 256 << 10
	MaxFiles     = 2000
	MaxBytes     = 16 << 20
)

// listedBytes estimates the memory of one entry of a listing, with its labels.
const listedBytes = 1 << 10

// ErrFull is the cause of the error for a write that would exceed these limits.
var ErrFull = errors.New("the memory is full")

var errNotText = invalid(nil, "a memory file must be UTF-8 text without NUL characters")

// namePattern matches the names of Specs, which memories share.
var namePattern = regexp.MustCompile(`^[a-zA-Z_][a-zA-Z0-9_.-]{0,127}$`)

// Memory is one memory of one principal. Its paths are relative to /memory.
type Memory struct {
	Store journal.MemoryStore
	// CheckQuota fails if the tenant's quota is full. It may be nil.
	CheckQuota func(tenant string) error
	Scope      messages.Scope
	Name       string
}

func invalid(cause error, format string, args ...any) error {
	return failure.New(failure.KindInvalidArguments, fmt.Sprintf(format, args...), cause)
}

func full(format string, args ...any) error {
	return failure.New(failure.KindBudgetExceeded, fmt.Sprintf(format, args...), ErrFull)
}

func (m Memory) key(path string) journal.MemoryKey {
	return journal.MemoryKey{Scope: m.Scope, Name: m.Name, Path: path}
}

func (m Memory) checkOwner() error {
	_, err := messages.NewScope(m.Scope.Tenant, m.Scope.Principal)
	return err
}

func (m Memory) checkName() error {
	if !namePattern.MatchString(m.Name) {
		return invalid(nil, "%.140q is not the name of a memory; use the name of a Spec, or its memory.name", m.Name)
	}
	return nil
}

// Files lists the files whose paths start with prefix, without their content. If Name is empty, it lists those of all
// of the principal's memories.
func (m Memory) Files(ctx context.Context, prefix string) (files []journal.MemoryFile, err error) {
	if err = m.checkOwner(); err == nil && m.Name != "" {
		err = m.checkName()
	}
	for query := (journal.MemoryQuery{Scope: m.Scope, Name: m.Name, Prefix: prefix, Limit: MaxFiles}); err == nil; {
		var page []journal.MemoryFile
		if page, err = m.Store.MemoryFiles(ctx, query); err == nil {
			err = membudget.Charge(ctx, int64(len(page))*listedBytes)
		}
		files = append(files, page...)
		if len(page) < query.Limit {
			break
		}
		query.After = page[len(page)-1].MemoryKey
	}
	return files, err
}

// find returns a file, or one with an empty Version if it does not exist.
func (m Memory) find(ctx context.Context, path string) (journal.MemoryFile, error) {
	if err := cmp.Or(m.checkOwner(), m.checkName()); err != nil {
		return journal.MemoryFile{}, err
	}
	if err := filename.CheckStored(filename.Memory + path); err != nil {
		return journal.MemoryFile{}, invalid(nil, "%v", err)
	}
	file, err := m.Store.MemoryFile(ctx, m.key(path))
	if file == nil {
		return journal.MemoryFile{MemoryKey: m.key(path)}, err
	}
	return *file, err
}

// Get returns a file with its content. It fails with [fs.ErrNotExist].
func (m Memory) Get(ctx context.Context, path string) (journal.MemoryFile, error) {
	file, err := m.find(ctx, path)
	if err == nil && file.Version == "" {
		return journal.MemoryFile{}, invalid(fs.ErrNotExist, "the memory %s has no file %s", m.Name, path)
	}
	if err == nil {
		err = membudget.Charge(ctx, file.Size)
	}
	return file, err
}

// Replace writes a file for its owner. A non-empty ifVersion must be the file's Version, or "*" for any.
func (m Memory) Replace(ctx context.Context, path string, content []byte, ifVersion string, clearLabels bool) (journal.MemoryFile, error) {
	if !filetree.IsText(content) {
		return journal.MemoryFile{}, errNotText
	}
	for {
		old, err := m.find(ctx, path)
		if err != nil {
			return journal.MemoryFile{}, err
		}
		if err := filename.Check(filename.Memory + path); err != nil && old.Version == "" { // a stored name keeps working
			return journal.MemoryFile{}, invalid(nil, "%v", err)
		}
		if clearLabels {
			old.Labels = nil
		}
		file := NewFile(old.MemoryKey, content, old.Labels, "", time.Now())
		if err = checkVersion(old, ifVersion); err == nil && old.Version == "" {
			err = filetree.CheckNewPath(ctx, m.Root(), filename.Memory+path)
		}
		if err == nil {
			err = m.checkLimits(ctx, old, file.Size)
		}
		if err != nil {
			return journal.MemoryFile{}, err
		}
		if err := m.Store.ChangeMemory(ctx, journal.MemoryChange{MemoryFile: file, Replaces: old.Version}); !IsConflict(err) {
			return file, err
		}
	}
}

// Delete deletes a file for its owner. ifVersion is as for [Memory.Replace].
func (m Memory) Delete(ctx context.Context, path, ifVersion string) error {
	for {
		old, err := m.Get(ctx, path)
		if err == nil {
			err = checkVersion(old, ifVersion)
		}
		if err != nil {
			return err
		}
		deletion := journal.MemoryChange{MemoryFile: journal.MemoryFile{MemoryKey: old.MemoryKey}, Replaces: old.Version}
		if err := m.Store.ChangeMemory(ctx, deletion); !IsConflict(err) {
			return err
		}
	}
}

// IsConflict reports whether err is a [*journal.MemoryConflict].
func IsConflict(err error) bool {
	_, conflict := errors.AsType[*journal.MemoryConflict](err)
	return conflict
}

func checkVersion(file journal.MemoryFile, want string) error {
	if want == "" || want == file.Version || (want == "*" && file.Version != "") {
		return nil
	}
	return invalid(&journal.MemoryConflict{Key: file.MemoryKey}, "%s has changed since it was read; read it again", file.Path)
}

// checkLimits checks the replacement of old, which may not exist, by a file of the given size. A file may always
// shrink, so that a full memory can be tidied.
func (m Memory) checkLimits(ctx context.Context, old journal.MemoryFile, size int64) error {
	isNew := old.Version == ""
	if !isNew && size <= old.Size {
		return nil
	}
	if size > MaxFileBytes {
		return full("%s would have %d bytes, and a memory file may have at most %d KiB; split it", old.Path, size, MaxFileBytes>>10)
	}
	if m.CheckQuota != nil {
		if err := m.CheckQuota(m.Scope.Tenant); err != nil {
			return err
		}
	}
	switch files, bytes, err := m.Store.MemoryUsage(ctx, m.Scope); {
	case err != nil:
		return err
	case isNew && files >= MaxFiles:
		return full("a user's memories may have at most %d files; delete or merge some", MaxFiles)
	case bytes-old.Size+size > MaxBytes:
		return full("a user's memories may have at most %d MiB; delete or shorten some files", MaxBytes>>20)
	default:
		return nil
	}
}
