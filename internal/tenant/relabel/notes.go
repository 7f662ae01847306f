package relabel

import (
	"context"
	"sync"
	"time"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// noteStore is a [journal.NoteStore] whose notes can be replaced.
type noteStore interface {
	journal.NoteStore
	DeleteNote(ctx context.Context, scope messages.Scope, name string) error
}

const (
	// maxMemoryBytes limits the size of a memoryNotes, and noteOverhead is the fixed cost of a note in it.
	maxMemoryBytes = 32 << 20
	noteOverhead   = 256
)

// memoryNotes implements noteStore for one process. Notes do not expire; when it is full, it drops random ones.
type memoryNotes struct {
	mu     sync.Mutex
	values map[noteKey][]byte
	size   int
}

type noteKey struct {
	scope messages.Scope
	name  string
}

func (m *memoryNotes) Note(_ context.Context, scope messages.Scope, name string) ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.values[noteKey{scope, name}], nil
}

func (m *memoryNotes) PutNote(_ context.Context, scope messages.Scope, name string, value []byte, _ time.Duration) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.drop(noteKey{scope, name})
	m.size += noteOverhead + len(value)
	for key := range m.values {
		if m.size <= maxMemoryBytes {
			break
		}
		m.drop(key)
	}
	m.values[noteKey{scope, name}] = value
	return nil
}

func (m *memoryNotes) DeleteNote(_ context.Context, scope messages.Scope, name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.drop(noteKey{scope, name})
	return nil
}

func (m *memoryNotes) drop(key noteKey) {
	if value, found := m.values[key]; found {
		m.size -= noteOverhead + len(value)
		delete(m.values, key)
	}
}
