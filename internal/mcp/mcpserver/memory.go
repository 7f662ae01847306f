package mcpserver

import (
	"bytes"
	"context"
	"maps"
	"sync"
	"time"

	"github.com/psych-systems/psych-go/messages"
)

// memoryNotes implements journal.NoteStore for a single process.
type memoryNotes struct {
	mu    sync.Mutex
	notes map[noteKey]note
}

type noteKey struct {
	scope messages.Scope
	name  string
}

type note struct {
	value []byte
	at    time.Time
	ttl   time.Duration
}

func (n note) expired(now time.Time) bool { return n.ttl != 0 && now.Sub(n.at) >= n.ttl }

func (m *memoryNotes) PutNote(_ context.Context, scope messages.Scope, name string, value []byte, ttl time.Duration) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(m.notes, func(_ noteKey, n note) bool { return n.expired(now) })
	if key := (noteKey{scope, name}); m.notes[key].value == nil {
		m.notes[key] = note{bytes.Clone(value), now, ttl}
	}
	return nil
}

func (m *memoryNotes) Note(_ context.Context, scope messages.Scope, name string) ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if found := m.notes[noteKey{scope, name}]; !found.expired(time.Now()) {
		return found.value, nil
	}
	return nil, nil
}
