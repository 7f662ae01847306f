package runstore

import (
	"context"
	"errors"
	"strconv"

	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// Most Run IDs are random, but some are derived from other data. For example, the ID of a follow-up is a hash of the ID
// of the Run that it follows, so two concurrent requests compute the same ID and only one of them can create the Run.
//
// After such a Run is deleted, the same derivation would give its ID to a new Run. A tool that deduplicates calls by
// Run ID would then ignore the new Run's calls. So a deletion leaves a marker, and the derivation skips marked IDs.

// derivedIDLength is the length of every derived ID. A random ID is shorter.
const derivedIDLength = len("run_") + 32

// markerValue is the value of a deletion's marker. Only the note's existence matters.
const markerValue = "1"

// Successor returns the ID of the Run that follows the Run id in its conversation, and whether a Run with that ID
// exists yet. It applies [runlog.NextID] repeatedly until the result is not the ID of a deleted Run.
func Successor(ctx context.Context, store journal.Store, tenant, id string) (next string, exists bool, err error) {
	for deleted := true; deleted && err == nil; {
		id = runlog.NextID(id)
		exists, deleted, err = lookUpID(ctx, store, tenant, id)
	}
	return id, exists, err
}

// SuccessorID returns the same ID as [Successor], without finding out whether that Run exists. That usually saves one
// of two reads, for a caller that is about to read or create the Run anyway.
func SuccessorID(ctx context.Context, store journal.Store, tenant, id string) (string, error) {
	for {
		id = runlog.NextID(id)
		if marked, err := WasDeleted(ctx, store, tenant, id); !marked {
			return id, err
		}
		// The marker is written before the Run is deleted, so a marked Run may still exist. Its ID is then still in
		// use.
		if _, err := statusOf(ctx, store, id); !errors.Is(err, runlog.ErrUnknownRun) {
			return id, err
		}
	}
}

// UnusedKey returns an idempotency key that does not lead to the ID of a deleted Run. idOf derives a Run's ID from a
// key. UnusedKey tries key itself, then key+"#2", key+"#3" and so on. The ID of the returned key may belong to an
// existing Run.
func UnusedKey(ctx context.Context, store journal.Store, tenant, key string, idOf func(key string) string) (string, error) {
	variant := key
	for n := 2; ; n++ {
		if _, deleted, err := lookUpID(ctx, store, tenant, idOf(variant)); !deleted {
			return variant, err
		}
		variant = key + "#" + strconv.Itoa(n)
	}
}

// lookUpID reports whether a derived ID belongs to a stored Run, or belonged to a deleted one. Every Run's end calls it, so it
// makes a single query unless the store is a custom one, or has a wrapper that may change what is read.
func lookUpID(ctx context.Context, store journal.Store, tenant, id string) (exists, deleted bool, err error) {
	if finder := storeext.RunOrNoteFinderOf(store); finder != nil && runlog.Abridges(store) {
		exists, marked, err := finder.FindRunOrNote(ctx, id, messages.Scope{Tenant: tenant}, inventory.DeletedRun.Name(id))
		return exists, marked && !exists, Failure(err)
	}
	if _, err = statusOf(ctx, store, id); !errors.Is(err, runlog.ErrUnknownRun) {
		return err == nil, false, err
	}
	deleted, err = WasDeleted(ctx, store, tenant, id)
	return false, deleted, err
}

// WasDeleted reports whether [Delete] has been called for a Run with a derived ID. It is always false for a custom
// store that does not implement [journal.NoteStore], where the deletion markers are kept.
func WasDeleted(ctx context.Context, store journal.Store, tenant, id string) (bool, error) {
	if notes := storeext.Find[journal.NoteStore](store); notes != nil {
		marker, err := notes.Note(ctx, messages.Scope{Tenant: tenant}, inventory.DeletedRun.Name(id))
		return marker != nil, Failure(err)
	}
	inMemory := storeext.Find[interface{ WasDeleted(id string) bool }](store)
	return inMemory != nil && inMemory.WasDeleted(id), nil
}

// markDeleted stores the marker that keeps a derived ID from being used again. It does nothing for a random ID. Call it
// before deleting the Run: in the other order, a crash between the two steps would leave the ID free.
func markDeleted(ctx context.Context, store journal.Store, tenant, id string) error {
	notes := storeext.Find[journal.NoteStore](store)
	if notes == nil || len(id) != derivedIDLength {
		return nil
	}
	return notes.PutNote(ctx, messages.Scope{Tenant: tenant}, inventory.DeletedRun.Name(id), []byte(markerValue), inventory.DeletedRun.Lifetime)
}

// markAllDeleted is like [markDeleted] for several Runs, with one commit.
func markAllDeleted(ctx context.Context, notes storeext.Batcher, tenant string, ids []string) error {
	var names []string
	for _, id := range ids {
		if len(id) == derivedIDLength {
			names = append(names, inventory.DeletedRun.Name(id))
		}
	}
	if len(names) == 0 {
		return nil
	}
	return notes.PutNotes(ctx, messages.Scope{Tenant: tenant}, names, []byte(markerValue), inventory.DeletedRun.Lifetime)
}
