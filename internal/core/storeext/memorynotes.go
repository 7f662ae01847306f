package storeext

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

const (
	// maxNotesPerTenant limits the unexpired notes of one tenant.
	maxNotesPerTenant = 20_000
	// maxCachedBytes limits the notes whose fallback is [inventory.Cache], and noteOverhead is the fixed cost of one.
	maxCachedBytes = 32 << 20
	noteOverhead   = 256
)

// ErrTooManyNotes means that a note is kept in memory, and that its tenant has reached the limit for those.
var ErrTooManyNotes = errors.New("the tenant has too many notes in memory")

// memoryNotes holds notes for a single process. The zero value is ready to use.
type memoryNotes struct {
	mu       sync.Mutex
	byTenant map[string]map[noteKey]note
	// cached holds the sizes of the notes that may be dropped, and cachedBytes their sum.
	cached      map[noteKey]int
	cachedBytes int
}

type noteKey struct {
	scope messages.Scope
	name  string
}

type note struct {
	value []byte
	// expires is zero for a permanent note.
	expires time.Time
}

func (n note) expired(now time.Time) bool { return !n.expires.IsZero() && !now.Before(n.expires) }

// PutNote also deletes the tenant's expired notes.
func (m *memoryNotes) PutNote(_ context.Context, scope messages.Scope, name string, value []byte, ttl time.Duration) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.byTenant == nil {
		m.byTenant = map[string]map[noteKey]note{}
		m.cached = map[noteKey]int{}
	}
	now := time.Now()
	key := noteKey{scope, name}
	m.dropExpired(scope.Tenant, now)
	notes := m.byTenant[scope.Tenant]
	if notes[key].value != nil {
		return nil
	}
	if len(notes) >= maxNotesPerTenant {
		return ErrTooManyNotes
	}
	if row, listed := inventory.OfNote(name); listed && row.Note.Fallback == inventory.Cache {
		m.cache(key, noteOverhead+len(value))
	}
	added := note{value: bytes.Clone(value)}
	if ttl != 0 {
		added.expires = now.Add(ttl)
	}
	if m.byTenant[scope.Tenant] == nil {
		m.byTenant[scope.Tenant] = map[noteKey]note{}
	}
	m.byTenant[scope.Tenant][key] = added
	return nil
}

// cache counts a new note as cached, and drops random other ones until it fits.
func (m *memoryNotes) cache(key noteKey, size int) {
	m.cachedBytes += size
	for other := range m.cached {
		if m.cachedBytes <= maxCachedBytes {
			break
		}
		m.drop(other)
	}
	m.cached[key] = size
}

func (m *memoryNotes) Note(_ context.Context, scope messages.Scope, name string) ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if found := m.byTenant[scope.Tenant][noteKey{scope, name}]; !found.expired(time.Now()) {
		return found.value, nil
	}
	return nil, nil
}

func (m *memoryNotes) DeleteNote(_ context.Context, scope messages.Scope, name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.drop(noteKey{scope, name})
	return nil
}

// list returns the scopes and names of a tenant's notes, or of all notes for the empty tenant.
func (m *memoryNotes) list(tenant string) (listed []journal.Note) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for owner, notes := range m.byTenant {
		if tenant == "" || owner == tenant {
			for key := range notes {
				listed = append(listed, journal.Note{Scope: key.scope, Name: key.name})
			}
		}
	}
	return listed
}

// withPrefix implements [Notes.NotesWithPrefix].
func (m *memoryNotes) withPrefix(scope messages.Scope, prefix string) (found []journal.Note) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	for key, n := range m.byTenant[scope.Tenant] {
		if key.scope == scope && strings.HasPrefix(key.name, prefix) && !n.expired(now) {
			found = append(found, journal.Note{Scope: scope, Name: key.name, Value: n.value})
		}
	}
	return found
}

// deleteAll selects notes as [Notes.DeleteNotes] does.
func (m *memoryNotes) deleteAll(scope messages.Scope) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if scope.Tenant == "" {
		for tenant := range m.byTenant {
			m.dropExpired(tenant, time.Now())
		}
		return
	}
	for key := range m.byTenant[scope.Tenant] {
		if scope.Principal == "" || key.scope == scope {
			m.drop(key)
		}
	}
}

func (m *memoryNotes) dropExpired(tenant string, now time.Time) {
	for key, n := range m.byTenant[tenant] {
		if n.expired(now) {
			m.drop(key)
		}
	}
}

func (m *memoryNotes) drop(key noteKey) {
	m.cachedBytes -= m.cached[key]
	delete(m.cached, key)
	delete(m.byTenant[key.scope.Tenant], key)
	if len(m.byTenant[key.scope.Tenant]) == 0 {
		delete(m.byTenant, key.scope.Tenant)
	}
}
