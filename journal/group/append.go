package group

import (
	"time"

	"github.com/psych-systems/psych-go/internal/storage/journalformat"
	"github.com/psych-systems/psych-go/journal"
)

// Append is records of one Run that wait to be written, all of them or none.
type Append struct {
	RunID string
	// Expected is the last sequence number that the log must have.
	Expected int64
	// Records are never none.
	Records []journal.Stored
	// Types has the type of each record, tagged with its format; see docs/upgrading.md.
	Types []string
	// First is the Run's start where the append begins the log, nil elsewhere.
	First *journal.RunStarted
	// Standing is what the Run stands at afterwards; it holds only where Changed.
	Standing journal.Standing
	Changed  bool
	// KeepsOwner says that who drives the Run stays as it is.
	KeepsOwner bool

	// done takes the one answer, and never blocks.
	done chan error
	// tenant selects the append's turn when one commit cannot hold all that wait.
	tenant string
	turn   int
	// abandoned returns an error once the caller has stopped waiting.
	abandoned func() error
}

func newAppend(encoder *journal.Encoder, runID string, expected int64, records []journal.Record) (*Append, error) {
	one := &Append{RunID: runID, Expected: expected}
	one.Records, one.Types = make([]journal.Stored, 0, len(records)), make([]string, 0, len(records))
	for _, record := range records {
		stored, err := encoder.Encode(record)
		if err != nil {
			return nil, err
		}
		one.Records = append(one.Records, stored)
		one.Types = append(one.Types, journalformat.Tag(record.Entry, stored.Body))
	}
	if started, ok := records[0].Entry.(journal.RunStarted); ok && expected == 0 {
		one.First = new(started)
	}
	one.Standing, one.Changed = journal.Standing{}.After(records)
	one.KeepsOwner = journal.KeepsOwner(records)
	return one, nil
}

// Last is the sequence number of the last record.
func (a *Append) Last() int64 { return a.Expected + int64(len(a.Records)) }

// ChangedAt is the time of the last record, in nanoseconds of Unix time.
func (a *Append) ChangedAt() int64 { return a.Records[len(a.Records)-1].At }

// Rests reports whether nothing is done for the Run afterwards until somebody decides, or
// ever.
func (a *Append) Rests() bool { return a.Changed && a.Standing.Status.Rests() }

// Conflict is that the log stands elsewhere.
func (a *Append) Conflict(actual int64) *journal.Conflict {
	return &journal.Conflict{RunID: a.RunID, Expected: a.Expected, Actual: actual}
}

// Nanoseconds is a time in nanoseconds of Unix time, 0 for none.
func Nanoseconds(at time.Time) int64 {
	if at.IsZero() {
		return 0
	}
	return at.UnixNano()
}
