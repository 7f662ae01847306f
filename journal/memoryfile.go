package journal

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
)

// MemoryStore is an optional interface of a [Store] for the files that agents keep under /memory. Without it, a Spec
// with memory is rejected.
//
// The Append method of such a store applies each [ToolCallFinished.Memory] atomically with the records. If one of them
// replaces an outdated version, Append writes nothing and fails with [*MemoryConflict].
type MemoryStore interface {
	// MemoryFile returns a file with its content, or nil if it does not exist.
	MemoryFile(ctx context.Context, key MemoryKey) (*MemoryFile, error)
	// MemoryFiles lists files without their content, ordered bytewise by principal, name and path.
	MemoryFiles(ctx context.Context, query MemoryQuery) ([]MemoryFile, error)
	// MemoryUsage returns the number and total size of a principal's files, in all of its memories.
	MemoryUsage(ctx context.Context, scope messages.Scope) (files int, bytes int64, err error)
	// ChangeMemory applies a change that no Run makes. It fails with [*MemoryConflict].
	ChangeMemory(ctx context.Context, change MemoryChange) error
	// DeleteMemory deletes at most limit of a scope's files and returns their number. An empty principal selects the
	// whole tenant.
	DeleteMemory(ctx context.Context, scope messages.Scope, limit int) (int64, error)
}

// MemoryKey identifies a file in a principal's memory.
type MemoryKey struct {
	Scope messages.Scope `json:"-"`
	// Name is the memory's name: that of the Spec, unless the Spec sets memory.name.
	Name string `json:"memory"`
	// Path is relative to /memory, as in "MEMORY.md" or "orders/open.md".
	Path string `json:"path"`
}

// MemoryFile is a file that outlasts conversations.
type MemoryFile struct {
	MemoryKey
	// Version changes whenever the content or the names of the labels do.
	Version string `json:"version,omitempty"`
	Size    int64  `json:"size"`
	// Labels holds the labels of the conversations that wrote the file. Reading it brings them back.
	Labels []Label `json:"labels,omitempty"`
	// RunID is the Run that wrote the file last, which may have been deleted since. It is absent if the owner replaced
	// the file.
	RunID     string    `json:"run_id,omitempty"`
	UpdatedAt time.Time `json:"updated_at"`
	Content   []byte    `json:"-"`
}

// MemoryQuery selects a Scope's files. A Scope without a principal has its own memory, like any other.
type MemoryQuery struct {
	Scope messages.Scope
	// WholeTenant selects the files of all principals. The Scope must then have none.
	WholeTenant bool
	// Name selects one memory; empty is any.
	Name string
	// Prefix selects the paths that start with it, such as "orders/".
	Prefix string
	// After is the key of the previous page's last file. Limit is the size of a page, and must be positive.
	After MemoryKey
	Limit int
}

// MemoryChange writes a file, or deletes it if Version is empty. A record that is read from a store has neither the
// Scope nor the Content.
type MemoryChange struct {
	MemoryFile
	// Replaces is the Version that the file must have, or "" if it must not exist.
	Replaces string `json:"replaces,omitempty"`
}

// MemoryConflict is the error for a [MemoryChange] that another writer preceded. Read the file again and repeat the
// edit.
type MemoryConflict struct{ Key MemoryKey }

func (c *MemoryConflict) Error() string {
	return fmt.Sprintf("the file %s of memory %s was changed by another writer", c.Key.Path, c.Key.Name)
}

// MemoryOff is the value of [RunStarted.Memory] in a Run that has no memory even if its Spec enables it, because a
// delegate started the Run without naming a user.
const MemoryOff = "off"

// MemoryShown is the start of MEMORY.md, as a Run's first turn shows it to the model.
type MemoryShown struct {
	// Name and Version are as in [MemoryFile]. Version is empty if the message says that the file was deleted, or has no text yet.
	Name    string `json:"memory"`
	Version string `json:"version"`
	// Text is the whole message.
	Text   string  `json:"text"`
	Labels []Label `json:"labels,omitempty"`
}

// showMemory adds a message before the user's, so that the request stays last. In a retry, whose history already
// contains the request, the message comes last instead.
func (s *State) showMemory(shown *MemoryShown) {
	if shown == nil {
		return
	}
	at := len(s.Conversation)
	if s.Started.Retries == "" {
		at = max(at-1, 0)
	}
	s.Conversation = slices.Concat(s.Conversation[:at], []model.Message{{Role: model.RoleUser, Text: shown.Text}}, s.Conversation[at:])
	s.Labels = AddLabels(s.Labels, shown.Labels...)
}
