// Package storeext resolves the optional features of a journal store.
package storeext

import (
	"context"
	"errors"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// Features holds the optional interfaces of a store. A field is nil if the store lacks the feature.
// Paged reads are not listed, because they must not bypass a wrapper; see runlog.Abridges.
type Features struct {
	Admin       journal.AdminStore
	Deleter     journal.Deleter
	Ledger      journal.UsageLedger
	Notes       journal.NoteStore
	Outbox      journal.Outbox
	Searcher    journal.Searcher
	OwnedLister OwnedLister
	Scrubber    Scrubber
	NoteDeleter NoteDeleter
	KeyMigrator KeyMigrator
}

// OwnedLister lists the unfinished Runs of an owner. It may fail with [errors.ErrUnsupported].
type OwnedLister interface {
	Owned(ctx context.Context, owner string) ([]journal.Orphan, error)
}

// Scrubber removes the copies of deleted data from a SQL store's files.
type Scrubber interface {
	Rebuild(ctx context.Context) error
	ClearLog(ctx context.Context) error
}

// NoteDeleter deletes a Scope's notes. In a store without this interface, notes are removed only when they
// expire.
type NoteDeleter interface {
	DeleteNotes(ctx context.Context, scope messages.Scope, limit int) (int64, error)
}

// KeyMigrator has the methods that are needed to encrypt the gateway's stored session key. In a store without
// this interface, the key stays unencrypted.
type KeyMigrator interface {
	LiveOwners(ctx context.Context) ([]string, error)
	DeleteNote(ctx context.Context, scope messages.Scope, name string) error
}

// Resolve applies [Find] to each feature.
func Resolve(store journal.Store) Features {
	return Features{
		Admin:       Find[journal.AdminStore](store),
		Deleter:     Find[journal.Deleter](store),
		Ledger:      Find[journal.UsageLedger](store),
		Notes:       Find[journal.NoteStore](store),
		Outbox:      Find[journal.Outbox](store),
		Searcher:    Find[journal.Searcher](store),
		OwnedLister: Find[OwnedLister](store),
		Scrubber:    Find[Scrubber](store),
		NoteDeleter: Find[NoteDeleter](store),
		KeyMigrator: Find[KeyMigrator](store),
	}
}

// Find returns the outermost store in a chain of wrappers that implements the interface T, or nil.
// A wrapper exposes the next store with an Unwrap method.
func Find[T any](store journal.Store) T {
	for {
		found, ok := store.(T)
		wrapper, wraps := store.(interface{ Unwrap() journal.Store })
		if ok || !wraps {
			return found
		}
		store = wrapper.Unwrap()
	}
}

// Unsupported returns the error for an operation that needs a missing feature. It matches
// [errors.ErrUnsupported].
func Unsupported(operation string) error {
	return failure.New(failure.KindInvalidArguments,
		"the journal store does not support "+operation+"; use the SQLite or PostgreSQL store", errors.ErrUnsupported)
}
