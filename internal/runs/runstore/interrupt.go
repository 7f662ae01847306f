package runstore

import (
	"context"
	"errors"
	"time"

	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/journal"
)

// An interrupt is a message, such as "stop", that cancels all unfinished Runs before it in its conversation. It is
// stored as a queued Run like any other message.
//
// Its sender cancels only the Run that is in progress. Each queued Run in between looks for a later interrupt when its
// turn comes, and if it finds one, it is aborted in the same append that gives it its history. So "refund order 7",
// queued before "stop", never executes, even if the sender of "stop" crashes right after storing it.

// FindInterrupt returns the first record of an interrupt that was sent after a queued Run, or nil.
func FindInterrupt(ctx context.Context, store journal.Store, queued *journal.State) (*journal.RunStarted, error) {
	for id := queued.RunID; ; {
		next, err := queuedAfter(ctx, store, queued.Started.Scope.Tenant, id)
		if next == nil {
			return nil, err
		}
		if next.Started.Interrupts != "" {
			return next.Started, nil
		}
		id = next.RunID
	}
}

// Interrupt cancels the Run in progress in the conversation of an interrupting message, and returns that Run's ID. The
// message must already be stored. If the earliest unfinished Run is still queued, Interrupt returns "": that Run finds
// the interrupt when it leaves the queue, and aborts itself.
func Interrupt(ctx context.Context, store journal.Store, interrupt *journal.RunStarted) (cancelled string, err error) {
	first, err := firstUnfinished(ctx, store, interrupt)
	if first == nil {
		return "", err
	}
	queued := first.Queued
	if queued {
		// Another process may be about to start this queued Run, having looked for an interrupt just before ours was
		// stored. Appending any record makes that process's append conflict, so it looks again and finds ours.
		err = write(ctx, store, first.RunID, func(state *journal.State, now time.Time) ([]journal.Entry, error) {
			queued = state.Queued
			if !queued || state.Finished != nil {
				return nil, nil
			}
			return []journal.Entry{QueueWait(state.Started.Follows, now)}, nil
		})
	}
	if queued || err != nil {
		return "", err
	}
	return first.RunID, cancelFor(ctx, store, first.RunID, interrupt)
}

// repeatInterrupt cancels the conversation's Run in progress if the given queued Run is an interrupt, and otherwise
// does nothing. The interrupt's sender normally does that, but may have crashed right after storing the message.
func repeatInterrupt(ctx context.Context, store journal.Store, queued *journal.RunStarted) error {
	first, err := firstUnfinished(ctx, store, queued)
	if first == nil || first.Queued { // cancelling a queued Run would withdraw its message
		return err
	}
	return cancelFor(ctx, store, first.RunID, queued)
}

// firstUnfinished walks back through the queue from an interrupt, and returns the earliest Run that has not finished.
// It returns nil if all have finished, or if the given Run is not an interrupt.
func firstUnfinished(ctx context.Context, store journal.Store, interrupt *journal.RunStarted) (first *runlog.Summary, _ error) {
	if interrupt.Interrupts == "" {
		return nil, nil
	}
	id := interrupt.Follows
	for range 2 * MaxQueued {
		run, err := Find(ctx, store, id)
		if err != nil {
			return nil, err
		}
		if run != nil && run.Finished == nil {
			first = run
		}
		if run == nil || !run.Queued {
			break
		}
		id = run.Started.Follows
	}
	return first, nil
}

func cancelFor(ctx context.Context, store journal.Store, id string, interrupt *journal.RunStarted) error {
	err := Cancel(ctx, store, id, sender(interrupt))
	if errors.Is(err, errFinished) || errors.Is(err, runlog.ErrUnknownRun) {
		return nil
	}
	return err
}

// sender names the author of a message, as in "ann (via helpdesk)".
func sender(message *journal.RunStarted) string {
	if message.Delegate == "" {
		return message.Scope.Principal
	}
	return message.Scope.Principal + " (via " + message.Delegate + ")"
}
