package groupcommit

import (
	"context"
	"time"

	"github.com/psych-systems/psych-go/internal/core/memories"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/storage/journalformat"
	"github.com/psych-systems/psych-go/journal"
)

// Append is a batch of one Run's records that is queued to be written atomically.
type Append struct {
	RunID string
	// Expected is the last sequence number that the log must have.
	Expected int64
	// Records is never empty.
	Records []journal.Stored
	// Types has the type of each record, tagged with its format; see docs/internals/storage.md.
	Types []string
	// First is the Run's first entry if this append starts the log, and nil otherwise.
	First *journal.RunStarted
	// Standing is the Run's scheduling state after the append. It is valid only if Changed is set.
	Standing journal.Standing
	Changed  bool
	// KeepsOwner reports that the append does not change the Run's owner.
	KeepsOwner bool
	// Files is what the append adds to the file quotas.
	Files FileBytes
	// Memory holds the changes to files under /memory that commit with the records.
	Memory []journal.MemoryChange
	// Server identifies the database server that the append is meant for. After a failover, the new server may lack the
	// Run's latest records, so it must not accept an append that was meant for the old one. 0 allows any server.
	Server int64
	// AbsentNotes holds the Scopes and names of the notes that must not exist. If one does, the append is rejected.
	AbsentNotes []journal.Note

	// done receives the result. It is buffered, so the send never blocks.
	done chan error
	// tenant is the tenant that appends, and turn is how many of its appends are ahead of this one in the backlog. When
	// one commit cannot hold the whole backlog, it is sorted by turn, so that no tenant crowds out the others.
	tenant string
	turn   int
	// abandoned returns an error once the caller has stopped waiting.
	abandoned func() error
}

func newAppend(ctx context.Context, encoder *journal.Encoder, runID string, expected int64, records []journal.Record) (*Append, error) {
	pending := &Append{RunID: runID, Expected: expected, Server: storeext.Server(ctx), Memory: memories.Changes(records)}
	pending.AbsentNotes = storeext.AbsentNotes(ctx)
	pending.Records = make([]journal.Stored, 0, len(records))
	pending.Types = make([]string, 0, len(records))
	for _, record := range records {
		stored, err := encoder.EncodeContext(ctx, record)
		if err != nil {
			return nil, err
		}
		pending.Records = append(pending.Records, stored)
		pending.Types = append(pending.Types, journalformat.Tag(record.Entry, stored.Body))
	}
	if started, ok := records[0].Entry.(journal.RunStarted); ok && expected == 0 {
		pending.First = new(started)
	}
	pending.Standing, pending.Changed = journal.Standing{}.After(records)
	pending.KeepsOwner = journal.KeepsOwner(records)
	pending.Files = fileBytesOf(records)
	return pending, nil
}

// Last returns the sequence number of the last record.
func (a *Append) Last() int64 { return a.Expected + int64(len(a.Records)) }

// ChangedAt returns the time of the last record, in nanoseconds of Unix time.
func (a *Append) ChangedAt() int64 { return a.Records[len(a.Records)-1].At }

// Rests reports whether the append suspends or finishes the Run.
func (a *Append) Rests() bool { return a.Changed && a.Standing.Status.Rests() }

// Conflict returns the error for a log whose last sequence number is actual instead of Expected.
func (a *Append) Conflict(actual int64) *journal.Conflict {
	return &journal.Conflict{RunID: a.RunID, Expected: a.Expected, Actual: actual}
}

// Nanoseconds returns at in nanoseconds of Unix time, or 0 for the zero time.
func Nanoseconds(at time.Time) int64 {
	if at.IsZero() {
		return 0
	}
	return at.UnixNano()
}
