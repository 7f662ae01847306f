package storeext

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/core/quota"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

const replaceTimeout = 10 * time.Second

type (
	noteRemover interface {
		DeleteNote(ctx context.Context, scope messages.Scope, name string) error
	}
	// noteDeleter deletes a Scope's notes. In a store without it, notes are removed only when they expire.
	noteDeleter interface {
		DeleteNotes(ctx context.Context, scope messages.Scope, limit int) (int64, error)
	}
	noteHome interface {
		journal.NoteStore
		noteRemover
	}
)

// Notes is a [journal.NoteStore] for the kinds of notes that package inventory lists. It keeps a note in the store if
// it can, and otherwise follows the kind's [inventory.Fallback]. With a store that is not durable, the fallback is
// always memory.
type Notes struct {
	journal.NoteLister
	// Quotas, if not nil, limits new notes. Set it before the first write.
	Quotas *quota.Meter

	store   journal.Store
	stored  noteHome
	deleter noteDeleter
	memory  memoryNotes

	// inSQL means that a built-in SQL store handles the notes itself.
	canStore, canList, canReplace, inSQL bool
}

func newNotes(store journal.Store) *Notes {
	var stored struct {
		journal.NoteStore
		noteRemover
	}
	n := &Notes{store: store}
	stored.NoteStore, n.canStore = lookup[journal.NoteStore](store)
	stored.noteRemover, n.canReplace = lookup[noteRemover](store)
	n.NoteLister, n.canList = lookup[journal.NoteLister](store)
	n.deleter, _ = lookup[noteDeleter](store)
	p, isBuiltIn := stored.NoteStore.(provider)
	n.stored = stored
	n.inSQL = isBuiltIn && any(p.provided().outer) == any(stored.NoteStore)
	return n
}

// Supports reports whether notes of a kind can be read and written.
func (n *Notes) Supports(kind *inventory.Note) bool {
	return n.inStore(kind) || !n.store.Durable() || kind.Fallback != inventory.Fail
}

// ForLargeValues returns n if it can hold values of megabytes, as a durable built-in store can, and otherwise nil.
func (n *Notes) ForLargeValues() journal.NoteStore {
	if !n.inSQL || !n.store.Durable() {
		return nil
	}
	return n
}

func (n *Notes) inStore(kind *inventory.Note) bool {
	return n.canStore && (n.canReplace || !kind.Replaced)
}

// home returns the row of a note, and the place where it is kept.
func (n *Notes) home(name string) (inventory.Row, noteHome, error) {
	switch row, listed := inventory.OfNote(name); {
	case !listed:
		return row, nil, failure.New(failure.KindInternal, "this kind of note is not in the inventory of stored data", nil)
	case n.inStore(row.Note):
		return row, n.stored, nil
	case n.Supports(row.Note):
		return row, &n.memory, nil
	default:
		return row, nil, errNoNotes
	}
}

// PutNote implements [journal.NoteStore]. It fails if ttl exceeds the lifetime of the note's kind, and with
// [quota.ErrFull] if the note is new and its row's quota is full.
func (n *Notes) PutNote(ctx context.Context, scope messages.Scope, name string, value []byte, ttl time.Duration) error {
	home, err := n.admit(ctx, scope, name, ttl)
	if err != nil {
		return err
	}
	return home.PutNote(ctx, scope, name, value, ttl)
}

// ReplaceNote is like [Notes.PutNote], but overwrites a note. That is atomic, unless a custom store or a wrapper handles the notes.
func (n *Notes) ReplaceNote(ctx context.Context, scope messages.Scope, name string, value []byte, ttl time.Duration) error {
	home, err := n.admit(ctx, scope, name, ttl)
	if err != nil {
		return err
	}
	if n.inSQL {
		return n.sql().ReplaceNote(ctx, scope, name, value, ttl)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), replaceTimeout) // a disconnect must not separate the two writes
	defer cancel()
	if err := home.DeleteNote(ctx, scope, name); err != nil {
		return err
	}
	return home.PutNote(ctx, scope, name, value, ttl)
}

// AgreeOnNote calls [Notes.PutNote] and then [Notes.Note], so that all callers with one name get the first one's value.
// The built-in PostgreSQL store does both in one round trip.
func (n *Notes) AgreeOnNote(ctx context.Context, scope messages.Scope, name string, value []byte, ttl time.Duration) ([]byte, error) {
	home, err := n.admit(ctx, scope, name, ttl)
	if err != nil {
		return nil, err
	}
	if n.inSQL {
		return n.sql().AgreeOnNote(ctx, scope, name, value, ttl)
	}
	if err := home.PutNote(ctx, scope, name, value, ttl); err != nil {
		return nil, err
	}
	return home.Note(ctx, scope, name)
}

// sql returns the methods of the built-in store. It requires n.inSQL.
func (n *Notes) sql() Internal {
	return Find[journal.NoteStore](n.store).(provider).provided().methods
}

// admit returns the home of a note that may be written.
func (n *Notes) admit(ctx context.Context, scope messages.Scope, name string, ttl time.Duration) (noteHome, error) {
	row, home, err := n.home(name)
	if err != nil {
		return nil, err
	}
	if kind := row.Note; kind.Lifetime != 0 && (ttl == 0 || ttl > kind.Lifetime) {
		return nil, failure.New(failure.KindInternal, fmt.Sprintf("a note of kind %s must expire within %s", kind.Name(), kind.Lifetime), nil)
	}
	if full := n.Quotas.Check(row.Limit.Quota, scope.Tenant); full != nil {
		if stored, err := home.Note(ctx, scope, name); stored == nil {
			return nil, cmp.Or(err, full)
		}
	}
	return home, nil
}

// Note implements [journal.NoteStore].
func (n *Notes) Note(ctx context.Context, scope messages.Scope, name string) ([]byte, error) {
	_, home, err := n.home(name)
	if err != nil {
		return nil, err
	}
	return home.Note(ctx, scope, name)
}

// NotesWithPrefix returns the notes of exactly this Scope whose names start with prefix, which includes their kind.
func (n *Notes) NotesWithPrefix(ctx context.Context, scope messages.Scope, prefix string) (found []journal.Note, _ error) {
	const pageSize = 50
	row, _, err := n.home(prefix)
	switch {
	case err != nil:
		return nil, err
	case !n.inStore(row.Note):
		return n.memory.withPrefix(scope, prefix), nil
	case !n.canList:
		return nil, errNoNotes
	}
	for after := (journal.Note{Scope: scope, Name: prefix}); ; {
		page, err := n.ListNotes(ctx, scope, after, pageSize)
		if err != nil {
			return nil, err
		}
		for _, after = range page {
			if after.Scope != scope || !strings.HasPrefix(after.Name, prefix) {
				return found, nil
			}
			found = append(found, after)
		}
		if len(page) < pageSize {
			return found, nil
		}
	}
}

// DeleteNote deletes one note, if it exists.
func (n *Notes) DeleteNote(ctx context.Context, scope messages.Scope, name string) error {
	_, home, err := n.home(name)
	if err != nil {
		return err
	}
	return home.DeleteNote(ctx, scope, name)
}

// DeleteNotes deletes a batch of a Scope's notes, and returns 0 once none remain. An empty principal selects the whole
// tenant, and an empty tenant the expired notes of all tenants.
func (n *Notes) DeleteNotes(ctx context.Context, scope messages.Scope, limit int) (int64, error) {
	n.memory.deleteAll(scope)
	return n.deleter.DeleteNotes(ctx, scope, limit)
}
