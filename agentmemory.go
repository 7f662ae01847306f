package psych

import (
	"context"

	"github.com/psych-systems/psych-go/internal/core/memories"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
)

// AgentMemory is what agents have saved under /memory for one principal. Paths are relative to /memory, as in "MEMORY.md".
// Its methods fail with [failure.InvalidArguments] for an invalid name or path, and that error matches
// [io/fs.ErrNotExist] for a missing file.
type AgentMemory struct {
	runtime *Runtime
	scope   Scope
	name    string
}

// AgentMemory returns a principal's memory. The name is that of a Spec, or its memory.name.
func (r *Runtime) AgentMemory(scope Scope, name string) AgentMemory {
	return AgentMemory{r, scope, name}
}

// MemoryOptions controls [AgentMemory.Replace].
type MemoryOptions struct {
	// IfVersion, if set, is the Version that the file must have, or "*" for any. Otherwise the error matches
	// [*journal.MemoryConflict].
	IfVersion string
	// ClearLabels removes the file's labels. Set it only if the user has reviewed the content.
	ClearLabels bool
}

func (m AgentMemory) files() memories.Memory {
	return memories.Memory{
		Store:      m.runtime.engine.Features.MemoryFiles,
		CheckQuota: m.runtime.engine.CheckMemoryQuota,
		Scope:      m.scope,
		Name:       m.name,
	}
}

// List returns the files without their content, sorted by path. If the memory's name is "", it lists all of the
// principal's memories.
func (m AgentMemory) List(ctx context.Context) ([]journal.MemoryFile, error) {
	files, err := m.files().Files(ctx, "")
	return files, runstore.Failure(err)
}

// Read returns a file with its content.
func (m AgentMemory) Read(ctx context.Context, path string) (journal.MemoryFile, error) {
	file, err := m.files().Get(ctx, path)
	return file, runstore.Failure(err)
}

// Replace creates or replaces a file of UTF-8 text. The file keeps its labels unless options clears them. Replace
// fails with [failure.Busy] while the principal is being erased.
func (m AgentMemory) Replace(ctx context.Context, path string, content []byte, options MemoryOptions) (journal.MemoryFile, error) {
	if err := m.runtime.engine.CheckMayStore(ctx, m.scope); err != nil {
		return journal.MemoryFile{}, err
	}
	file, err := m.files().Replace(ctx, path, content, options.IfVersion, options.ClearLabels)
	return file, runstore.Failure(err)
}

// Delete deletes a file. ifVersion is as in [MemoryOptions].
func (m AgentMemory) Delete(ctx context.Context, path, ifVersion string) error {
	return runstore.Failure(m.files().Delete(ctx, path, ifVersion))
}
