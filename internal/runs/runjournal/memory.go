package runjournal

import (
	"context"
	"errors"

	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/memories"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// MemoryAppender appends the records of a Run that has the directory /memory, together with their changes to it.
type MemoryAppender struct {
	Memory memories.Memory
	// Seen and Reader are used to show MEMORY.md to the model in the first turn, and are zero in later turns. Seen
	// holds the conversation so far, which may already contain the file. Reader checks whether the rules allow reading
	// the file.
	Seen   memories.Seen
	Reader gate.FileReader
	// Temporary means that the Run belongs to a draft. Its changes to /memory are kept only in its own records, and are
	// not committed to the stored memory.
	Temporary bool
}

// Append adds the data about /memory to records, in place, and appends them to the journal. It adds the content of
// MEMORY.md to the first turn's TurnStarted record. If a call's outcome changes /memory, Append prepares the change so
// that the store commits it along with the record.
//
// If another Run has changed the same file first, Append returns [*journal.StaleFile]. With a nil receiver, the records
// are appended unchanged.
func (a *MemoryAppender) Append(ctx context.Context, store *Journal, expected int64, records []journal.Record) (err error) {
	if a == nil {
		return store.Append(ctx, expected, records)
	}
	for i, record := range records {
		switch entry := record.Entry.(type) {
		case journal.TurnStarted:
			if entry.Turn == 1 {
				if entry.Memory, err = a.show(ctx); err != nil {
					return err
				}
				records[i].Entry = entry
			}
		case journal.ToolCallFinished:
			if !a.Temporary {
				records[i].Entry = a.Memory.Commit(entry, record.At)
			}
		}
	}
	err = store.Append(ctx, expected, records)
	if conflict, ok := errors.AsType[*journal.MemoryConflict](err); ok {
		return &journal.StaleFile{Path: filename.Memory + conflict.Key.Path}
	}
	if err != nil {
		return err
	}
	memories.DropContent(records) // the Run must not keep the content
	return nil
}

// show returns the message that shows MEMORY.md to the model at the start of a Run. This counts as reading the file:
// show returns nil if the rules for read_file withhold it, and otherwise adds the labels that read_file would add.
func (a *MemoryAppender) show(ctx context.Context) (*journal.MemoryShown, error) {
	const path = filename.Memory + memories.Index
	if a.Reader.Withholds(ctx, path) {
		return nil, nil
	}
	shown, err := a.Memory.Show(ctx, a.Seen)
	if shown != nil && !memories.IsEmptyNotice(shown.Text) {
		shown.Labels = journal.AddLabels(shown.Labels, a.Reader.Labels(path)...)
	}
	return shown, err
}

// RetryingMemory wraps the store of the files under /memory, so that its reads are retried like those of the journal.
func (j *Journal) RetryingMemory(store journal.MemoryStore) journal.MemoryStore {
	return retryingMemory{store, j}
}

type retryingMemory struct {
	journal.MemoryStore
	journal *Journal
}

func (m retryingMemory) MemoryFile(ctx context.Context, key journal.MemoryKey) (*journal.MemoryFile, error) {
	return Retried(ctx, m.journal, func(ctx context.Context) (*journal.MemoryFile, error) { return m.MemoryStore.MemoryFile(ctx, key) })
}

func (m retryingMemory) MemoryFiles(ctx context.Context, query journal.MemoryQuery) ([]journal.MemoryFile, error) {
	return Retried(ctx, m.journal, func(ctx context.Context) ([]journal.MemoryFile, error) { return m.MemoryStore.MemoryFiles(ctx, query) })
}

func (m retryingMemory) MemoryUsage(ctx context.Context, scope messages.Scope) (files int, bytes int64, err error) {
	err = m.journal.Retry(ctx, func(ctx context.Context) (err error) {
		files, bytes, err = m.MemoryStore.MemoryUsage(ctx, scope)
		return err
	})
	return files, bytes, err
}
