// Package draftmemory provides the temporary /memory of a draft's Run.
//
// It stores nothing. A draft records each change with the outcome of its call, as it does for /files, and this package
// replays those records. The memory therefore starts empty in each conversation, is the same in every process, and is
// deleted with the Runs.
//
// A Run sees the changes of the Runs that it follows or retries, and a sub-agent those of its parent. The parent sees a
// sub-agent's changes once the sub-agent has finished. For example, if two parallel sub-agents write the same file, the one
// that finishes last wins.
package draftmemory

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/internal/core/memories"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/storedspec"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// Store is the [journal.MemoryStore] of one Run. It is read-only, and safe for concurrent use.
type Store struct {
	journal journal.Store

	mu sync.Mutex
	// files is nil until the earlier Runs have been replayed.
	files tree
	own   cursor
}

// tree holds the files of all memories.
type tree map[journal.MemoryKey]entry

type entry struct {
	journal.File
	at time.Time
}

// cursor is the position of a replay in one Run.
type cursor struct {
	id      string
	started *journal.RunStarted
	seq     int64
	// name is the name of the Run's memory, once a change has needed it.
	name string
}

// New returns the memory of the Run that has the given ID and first entry.
func New(store journal.Store, id string, started *journal.RunStarted) *Store {
	return &Store{journal: store, own: cursor{id: id, started: started, seq: 1}}
}

// view calls read with the files as the Run's records have left them so far.
func (s *Store) view(ctx context.Context, read func(tree)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.files == nil {
		files, err := s.inherit(ctx)
		if err != nil {
			return err
		}
		s.files = files
	}
	err := s.replay(ctx, s.files, &s.own)
	if err == nil {
		read(s.files)
	}
	return err
}

// inherit replays the Runs before this one, back to the first that has been deleted.
func (s *Store) inherit(ctx context.Context) (tree, error) {
	var earlier []string
	// Reusing the ID of a deleted Run can create a cycle.
	for id := source(s.own.started); id != "" && id != s.own.id && !slices.Contains(earlier, id); {
		started, err := runstore.Start(ctx, s.journal, id)
		if err != nil {
			return nil, err
		}
		if started == nil || !started.Draft || started.Scope != s.own.started.Scope {
			break
		}
		earlier = append(earlier, id)
		id = source(started)
	}
	files := tree{}
	for _, id := range slices.Backward(earlier) {
		if err := s.replay(ctx, files, &cursor{id: id}); err != nil {
			return nil, err
		}
	}
	return files, nil
}

// source returns the ID of the Run whose memory a Run starts with, or "".
func source(started *journal.RunStarted) string {
	if started.Parent != nil {
		return started.Parent.RunID
	}
	return cmp.Or(started.Retries, started.Follows)
}

// replay applies the changes after a cursor, and advances it. It can be repeated after an error.
func (s *Store) replay(ctx context.Context, files tree, at *cursor) error {
	// A sub-agent's records are read after the parent's pages are released, so that one read never waits for the other's memory.
	var steps []journal.Record
	last := at.seq
	for record, err := range runlog.Each(ctx, s.journal, at.id, at.seq, journal.DetailOutline) {
		if err != nil {
			return err
		}
		switch last = record.Seq; entry := record.Entry.(type) {
		case journal.RunStarted:
			at.started = &entry
		case journal.ChildFinished:
			steps = append(steps, record)
		case journal.ToolCallFinished:
			if slices.ContainsFunc(entry.Files, isMemory) {
				steps = append(steps, journal.Record{At: record.At, Entry: journal.ToolCallFinished{Files: entry.Files}})
			}
		}
	}
	for _, step := range steps {
		var err error
		switch entry := step.Entry.(type) {
		case journal.ChildFinished:
			err = s.replay(ctx, files, &cursor{id: entry.Child})
		case journal.ToolCallFinished:
			err = files.apply(ctx, at, entry.Files, step.At)
		}
		if err != nil {
			return err
		}
	}
	at.seq = last
	return nil
}

func isMemory(file journal.File) bool { return filename.RootOf(file.Path) == filename.Memory }

func (t tree) apply(ctx context.Context, run *cursor, changes []journal.File, at time.Time) error {
	if run.name == "" {
		version, err := storedspec.OfRun(ctx, "the Spec of run "+run.id, run.started)
		if err != nil {
			return err
		}
		run.name = version.Name()
		if version.Spec().Memory != nil {
			run.name = cmp.Or(version.Spec().Memory.Name, run.name)
		}
	}
	for _, change := range changes {
		key := journal.MemoryKey{Scope: run.started.Scope, Name: run.name, Path: strings.TrimPrefix(change.Path, filename.Memory)}
		switch {
		case !isMemory(change):
		case change.Deleted:
			delete(t, key)
		default:
			t[key] = entry{change, at}
		}
	}
	return nil
}

// MemoryFile implements [journal.MemoryStore].
func (s *Store) MemoryFile(ctx context.Context, key journal.MemoryKey) (*journal.MemoryFile, error) {
	var found entry
	if err := s.view(ctx, func(files tree) { found = files[key] }); err != nil || found.Path == "" {
		return nil, err
	}
	content, err := runstore.FileContent(ctx, s.journal, found.File)
	if _, deleted := errors.AsType[*journal.UnknownDocument](err); deleted {
		return nil, nil // with the Run that wrote it
	}
	if err != nil {
		return nil, err
	}
	return new(memories.NewFile(key, content, found.Labels, found.RunID, found.at)), nil
}

// MemoryFiles implements [journal.MemoryStore], except that the files have no Version.
func (s *Store) MemoryFiles(ctx context.Context, query journal.MemoryQuery) (page []journal.MemoryFile, err error) {
	err = s.view(ctx, func(files tree) {
		for _, key := range slices.SortedFunc(maps.Keys(files), memories.Compare) {
			selected := (query.Name == "" || key.Name == query.Name) && strings.HasPrefix(key.Path, query.Prefix)
			if file := files[key]; selected && memories.Compare(key, query.After) > 0 && len(page) < query.Limit {
				page = append(page, journal.MemoryFile{
					MemoryKey: key,
					Size:      int64(file.Size),
					Labels:    file.Labels,
					RunID:     file.RunID,
					UpdatedAt: file.at,
				})
			}
		}
	})
	return page, err
}

// MemoryUsage implements [journal.MemoryStore].
func (s *Store) MemoryUsage(ctx context.Context, _ messages.Scope) (count int, bytes int64, err error) {
	err = s.view(ctx, func(files tree) {
		for _, file := range files {
			count++
			bytes += int64(file.Size)
		}
	})
	return count, bytes, err
}

// ChangeMemory fails, because only a Run's records change this memory.
func (*Store) ChangeMemory(context.Context, journal.MemoryChange) error { return errors.ErrUnsupported }

// DeleteMemory fails, because only a Run's records change this memory.
func (*Store) DeleteMemory(context.Context, messages.Scope, int) (int64, error) {
	return 0, errors.ErrUnsupported
}
