package runstore

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/base/truncate"
	"github.com/psych-systems/psych-go/internal/core/messagecontext"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/journal"
)

// A steering message overtakes the queued ones. Suppose that a user queues "Refund order 8", and then steers the Run in progress
// with "Stop, no more refunds". The queued Run's history has "Stop" before its own input, so its model would take the refund
// for the user's last word. That input is therefore followed by a note, which quotes the messages that were sent after it.

// The note has the newest maxOvertaking messages, and the first maxOvertakingBytes of each. The history has them in full.
const (
	maxOvertaking      = 32
	maxOvertakingBytes = 500
)

// overtakenNote returns the [journal.HistoryJoined.Note] of a Run that leaves the queue, or "" if no message has overtaken it.
func overtakenNote(ctx context.Context, store journal.Store, queued *journal.State) (string, error) {
	var later []string
	id := queued.Started.Follows
	for range 2 * MaxQueued {
		run, messages, err := steeringSince(ctx, store, id, queued.StartedAt)
		if errors.Is(err, runlog.ErrUnknownRun) {
			break
		}
		if err != nil {
			return "", err
		}
		if !Withdrawn(&run.State) {
			later = slices.Concat(messages, later)
		}
		// A Run that was never queued has no unfinished Run before it. Neither has one that finished before the message.
		if !run.Started.Queued || (!run.Queued && !run.ChangedAt.After(queued.StartedAt)) {
			break
		}
		id = run.Started.Follows
	}
	if len(later) == 0 {
		return "", nil
	}
	quoted, _ := json.Marshal(later[max(len(later)-maxOvertaking, 0):]) // strings always encode; it escapes "<", so none closes the note
	return messagecontext.Overtaken(string(quoted)), nil
}

// steeringSince returns a Run's summary, and the start of what the user typed in each message that steered it after a time.
func steeringSince(ctx context.Context, store journal.Store, id string, since time.Time) (*runlog.Summary, []string, error) {
	defer membudget.Mark(ctx)()
	var typed []string
	run, err := Retain(ctx, store, id, func(record journal.Record) {
		if message, ok := record.Entry.(journal.MessageReceived); ok && record.At.After(since) {
			text := message.Input[min(message.TypedFrom, len(message.Input)):]
			typed = append(typed, strings.Clone(truncate.MarkedBytes(text, maxOvertakingBytes)))
		}
	})
	return run, typed, err
}
