package storeext

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/psych-systems/psych-go/messages"
)

// maxNotesPerTenant limits the unexpired notes of one tenant in [MemoryNotes].
const maxNotesPerTenant = 20_000

// MemoryNotes implements journal.NoteStore for a single process. The zero value is ready to use.
type MemoryNotes struct {
	mu       sync.Mutex
	byTenant map[string]map[noteKey]note
}

type noteKey struct{ principal, name string }

type note struct {
	value []byte
	// expires is zero for a permanent note.
	expires time.Time
}

func (n note) expired(now time.Time) bool { return !n.expires.IsZero() && !now.Before(n.expires) }

// PutNote implements journal.NoteStore. It also deletes the tenant's expired notes.
func (m *MemoryNotes) PutNote(_ context.Context, scope messages.Scope, name string, value []byte, ttl time.Duration) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.byTenant == nil {
		m.byTenant = map[string]map[noteKey]note{}
	}
	if m.byTenant[scope.Tenant] == nil {
		m.byTenant[scope.Tenant] = map[noteKey]note{}
	}
	now, notes, key := time.Now(), m.byTenant[scope.Tenant], noteKey{scope.Principal, name}
	maps.DeleteFunc(notes, func(_ noteKey, n note) bool { return n.expired(now) })
	switch {
	case notes[key].value != nil:
	case len(notes) >= maxNotesPerTenant:
		return errors.New("the tenant has too many notes in memory")
	case ttl == 0:
		notes[key] = note{value: bytes.Clone(value)}
	default:
		notes[key] = note{bytes.Clone(value), now.Add(ttl)}
	}
	return nil
}

// Note implements journal.NoteStore.
func (m *MemoryNotes) Note(_ context.Context, scope messages.Scope, name string) ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if found := m.byTenant[scope.Tenant][noteKey{scope.Principal, name}]; !found.expired(time.Now()) {
		return found.value, nil
	}
	return nil, nil
}
