package gate

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// ClientNotes is the part of a store that [ClientUnknown] needs.
type ClientNotes interface {
	journal.NoteStore
	// NotesWithPrefix returns the notes of exactly this Scope whose names start with prefix.
	NotesWithPrefix(ctx context.Context, scope messages.Scope, prefix string) ([]journal.Note, error)
}

// ClientUnknown stores the unknown outcomes of a gateway client's calls. Each call is a separate Run, so there is no
// conversation that could hold the entries or end them. Each entry is therefore a note that expires after an hour.
// Clients are identified as in [ClientLabels].
//
// Notes are never replaced. Clearing a call adds another note, and [journal.MergeUnknown] combines them, so concurrent
// calls cannot lose each other's entries.
type ClientUnknown struct {
	Notes ClientNotes
	// Run is the first record of a Run that works for the client. [HasClient] must be true for it.
	Run *journal.RunStarted
	Now time.Time
}

func (c ClientUnknown) prefix(group labelGroup) string {
	return inventory.ClientUnknown.Name(clientSpec(c.Run), group.name, "")
}

// Add stores an entry without its arguments, which stay in the calls' Runs and are deleted with them.
func (c ClientUnknown) Add(ctx context.Context, entry journal.UnknownWrite) error {
	return c.put(ctx, entry, nil)
}

// noteName returns the name of a tool's note, without its prefix.
func noteName(tool string, identity []byte) string {
	digest := sha256.Sum256(identity)
	return fmt.Sprintf("%s/%x", tool, digest[:16])
}

// put stores an entry in a note whose name is derived from identity, or from the entry if that is nil.
func (c ClientUnknown) put(ctx context.Context, entry journal.UnknownWrite, identity []byte) error {
	if c.Notes == nil {
		return unknownUnavailable(errors.ErrUnsupported)
	}
	calls := entry.EarlierCalls()
	for i := range calls {
		calls[i].Arguments = ""
	}
	value, _ := json.Marshal(entry.WithEarlierCalls(calls)) // its times come from clocks
	if identity == nil {
		identity = value
	}
	name := noteName(entry.Name, identity)
	_, writes := clientGroups(c.Run)
	for _, group := range writes {
		if err := c.Notes.PutNote(ctx, c.Run.Scope, c.prefix(group)+name, value, inventory.ClientUnknown.Lifetime); err != nil {
			return unknownUnavailable(err)
		}
	}
	return nil
}

// Approve stores what the approval of a call with the given arguments clears. shown is the entry in the call's wait.
//
// A process may stop before it has recorded the call's start, and the next one then applies the approval again. That must
// not clear a second call. So the note is named after approvedCall, which identifies the call among those of all Runs.
func (c ClientUnknown) Approve(ctx context.Context, approvedCall string, shown journal.UnknownWrite, arguments []byte) error {
	shared, err := c.read(ctx)
	i := slices.IndexFunc(shared, func(entry journal.UnknownWrite) bool { return entry.Name == shown.Name })
	if i < 0 {
		return err
	}
	identity := []byte(approvedCall)
	_, writes := clientGroups(c.Run)
	for _, group := range writes {
		earlier, err := c.Notes.Note(ctx, c.Run.Scope, c.prefix(group)+noteName(shown.Name, identity))
		if err != nil || earlier != nil {
			return err
		}
	}
	return c.put(ctx, shared[i].Approve(shown, arguments), identity)
}

// read returns the client's entries, without the calls that have expired.
func (c ClientUnknown) read(ctx context.Context) (shared []journal.UnknownWrite, _ error) {
	if c.Notes == nil {
		return nil, unknownUnavailable(errors.ErrUnsupported)
	}
	hasExpired := func(at time.Time) bool { return !c.Now.Before(at.Add(inventory.ClientUnknown.Lifetime)) }
	reads, _ := clientGroups(c.Run)
	for _, group := range reads {
		notes, err := c.Notes.NotesWithPrefix(ctx, c.Run.Scope, c.prefix(group))
		if err != nil {
			return nil, unknownUnavailable(err)
		}
		for _, note := range notes {
			var entry journal.UnknownWrite
			if err := json.Unmarshal(note.Value, &entry); err != nil {
				return nil, unknownUnavailable(err)
			}
			if hasExpired(entry.At) {
				continue
			}
			calls := slices.DeleteFunc(entry.EarlierCalls(), func(call journal.EarlierCall) bool { return hasExpired(call.At) })
			shared = journal.MergeUnknown(shared, entry.WithEarlierCalls(calls))
		}
	}
	return shared, nil
}

// Join returns the entries that apply to a call: those of its own conversation, merged with the client's.
func (c ClientUnknown) Join(ctx context.Context, own []journal.UnknownWrite) ([]Unknown, error) {
	shared, err := c.read(ctx)
	if err != nil {
		return nil, err
	}
	// The client's notes may repeat a call of this conversation. A note expires, and an approval elsewhere can clear it,
	// but neither may happen to a conversation's own open call. So use only the conversation's copy of such a call.
	ownOpen := OpenUnknown(own)
	for i, entry := range shared {
		if inConversation := EarlierCall(ownOpen, entry.Name); inConversation != nil {
			others := slices.DeleteFunc(entry.EarlierCalls(), func(call journal.EarlierCall) bool {
				return slices.ContainsFunc(inConversation.EarlierCalls(), call.Is)
			})
			entry.ClearedBefore = time.Time{}
			shared[i] = entry.WithEarlierCalls(others)
		}
	}
	list := EntriesOf(journal.MergeUnknown(own, shared...))
	for i, entry := range list {
		if EarlierCall(ownOpen, entry.Name) == nil {
			list[i].Until = entry.At.Add(inventory.ClientUnknown.Lifetime)
		}
	}
	return list, nil
}

func unknownUnavailable(err error) error {
	if errors.Is(err, errors.ErrUnsupported) {
		return failure.New(failure.KindInternal,
			"the journal store cannot keep a client's unknown outcomes; it must implement journal.NoteStore and journal.NoteLister", errors.ErrUnsupported)
	}
	return failure.New(failure.KindBusy, "cannot read or store the client's unknown outcomes; try again", err)
}
