package programfiles

import (
	"context"
	"crypto/sha256"
	"io"

	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/internal/core/filetree"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/sandbox"
)

// diskBlock is added to the size of each copied skill file, because a file system allocates space in whole blocks.
const diskBlock = 4 << 10

// listedFileBytes is the estimated size of one file's entry in a cached list.
const listedFileBytes = 1 << 10

// SharedSkills caches the list of a Version's skill files and the sandbox's copy of them, so that each program need not
// list and copy them again. Both are stored in the cache of the memory budget, which limits their size and evicts them
// when they are unused or their owner's data is erased.
type SharedSkills struct {
	Budget *membudget.Budget
	Owner  membudget.Scope
	// Version is the hash of the Version.
	Version string
}

// list returns all files of root, which is /skills. The result must not be modified.
func (s SharedSkills) list(ctx context.Context, root filetree.Root) ([]journal.File, error) {
	listings := membudget.Cache[SharedSkills, []journal.File]{Budget: s.Budget}
	if files, found := listings.Get(s.Owner, s); found {
		return files, nil
	}
	files, err := root.List(ctx, filename.Skills)
	if err == nil {
		listings.Put(s.Owner, s, files, int64(len(files))*listedFileBytes)
	}
	return files, err
}

// copyOf returns the shared directory in which the sandbox keeps its copy of the given skill files. Rules may withhold
// some files from some programs, so each distinct set of files gets its own directory.
func (s SharedSkills) copyOf(files []sandbox.File) *sandbox.SharedDir {
	hash := sha256.New()
	size := int64(0)
	_, _ = io.WriteString(hash, s.Version) // a hash does not fail
	for _, file := range files {
		_, _ = io.WriteString(hash, "\x00"+file.Path)
		size += file.Size + diskBlock
	}
	copies := membudget.Cache[string, *sandbox.SharedDir]{Budget: s.Budget}
	key := string(hash.Sum(nil))
	dir, found := copies.Get(s.Owner, key)
	if !found {
		dir = &sandbox.SharedDir{}
		copies.Put(s.Owner, key, dir, size)
	}
	return dir
}

// DropSkillCopies releases the shared copies of all Scopes. Each one is removed when its last program has ended.
func DropSkillCopies(budget *membudget.Budget) {
	copies := membudget.Cache[string, *sandbox.SharedDir]{Budget: budget}
	copies.DeleteFunc("", func(membudget.Scope, *sandbox.SharedDir) bool { return true })
}
