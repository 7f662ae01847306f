// Package runstore reads and updates Runs directly in a journal store, without owning them.
package runstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/storage/connshare"
	"github.com/psych-systems/psych-go/journal"
)

// Records returns a Run's unabridged records after a sequence number. It fails for an unknown Run.
func Records(ctx context.Context, store journal.Store, id string, after int64) ([]journal.Record, error) {
	records, err := store.Read(ctx, id, max(after, 0))
	if err != nil {
		return nil, Failure(err)
	}
	if len(records) == 0 {
		_, err = statusOf(ctx, store, id)
	}
	return records, err
}

// Each yields a Run's unabridged records after a sequence number, reading them a page at a time. It yields an
// error for an unknown Run.
func Each(ctx context.Context, store journal.Store, id string, after int64) iter.Seq2[journal.Record, error] {
	return func(yield func(journal.Record, error) bool) {
		if _, err := statusOf(ctx, store, id); err != nil {
			yield(journal.Record{}, err)
			return
		}
		for record, err := range runlog.Each(ctx, store, id, after, journal.DetailWhole) {
			if !yield(record, Failure(err)) {
				return
			}
		}
	}
}

// Page returns one page of a Run's records after the sequence number after, and whether more may follow. It fails for
// an unknown Run.
func Page(ctx context.Context, store journal.Store, id string, after int64, detail journal.Detail) ([]journal.Record, bool, error) {
	records, more, err := runlog.Page(ctx, store, id, after, detail)
	if err == nil && len(records) == 0 {
		_, err = statusOf(ctx, store, id)
	}
	return records, more, Failure(err)
}

// Summarize returns a Run's state without its conversation.
func Summarize(ctx context.Context, store journal.Store, id string) (*runlog.Summary, error) {
	summary, err := runlog.Summarize(ctx, store, id)
	return summary, Failure(err)
}

// Retain is like [Summarize], but the summary's memory stays charged to the context's memory account until the caller
// refunds it. observe, which may be nil, is called with each record. See [runlog.Retain].
func Retain(ctx context.Context, store journal.Store, id string, observe func(journal.Record)) (*runlog.Summary, error) {
	summary, err := runlog.Retain(ctx, store, id, observe)
	return summary, Failure(err)
}

// State returns a Run's state including its conversation, in which large content is abridged to an excerpt or a
// reference. It fails if the records need more than limit bytes.
func State(ctx context.Context, store journal.Store, id string, limit int64) (*journal.State, error) {
	records, err := runlog.Load(ctx, store, id, 0, journal.DetailAbridged, limit)
	if err == nil && len(records) == 0 {
		err = runlog.UnknownRun(id)
	}
	if err != nil {
		return nil, Failure(err)
	}
	state, err := journal.Fold(slices.Values(records))
	if err != nil {
		return nil, failure.New(failure.KindInternal, err.Error(), err)
	}
	return state, nil
}

// Start returns the first entry of a Run without its history and binary data, or nil if there is no
// such Run.
func Start(ctx context.Context, store journal.Store, id string) (*journal.RunStarted, error) {
	for record, err := range runlog.Each(ctx, store, id, 0, journal.DetailOutline) {
		if err != nil {
			return nil, Failure(err)
		}
		if started, ok := record.Entry.(journal.RunStarted); ok {
			return &started, nil
		}
	}
	return nil, nil
}

// statusOf returns a Run's status without reading its records.
func statusOf(ctx context.Context, store journal.Store, id string) (journal.Status, error) {
	found, err := store.Runs(ctx, journal.Query{RunID: id, Limit: 1})
	switch {
	case err != nil:
		return "", Failure(err)
	case id == "" || len(found) == 0:
		return "", runlog.UnknownRun(id)
	default:
		return found[0].Status, nil
	}
}

// followPoll is the polling interval of Follow.
const followPoll = 200 * time.Millisecond

// Follow polls for records after a sequence number until the Run finishes or ctx is done.
func Follow(ctx context.Context, store journal.Store, id string, after int64, detail journal.Detail) iter.Seq2[journal.Record, error] {
	return func(yield func(journal.Record, error) bool) {
		// The loop normally stops at the Run's final record. If the caller has already seen that record, no other will
		// come, so the loop also stops when the status shows that the Run has finished.
		status, err := statusOf(connshare.ForWatcher(ctx), store, id)
		for polls := 1; ; polls++ {
			if err != nil && ctx.Err() == nil {
				yield(journal.Record{}, err)
				return
			}
			for record, err := range runlog.Each(connshare.ForWatcher(ctx), store, id, max(after, 0), detail) {
				if ctx.Err() != nil {
					return
				}
				after = record.Seq
				if !yield(record, Failure(err)) || err != nil || record.Entry.Type() == journal.TypeRunFinished {
					return
				}
			}
			if status.Ended() {
				return
			}
			if backoff.Sleep(ctx, followPoll) != nil {
				return
			}
			if polls%10 == 0 { // the Run may have finished and been deleted between two polls
				status, err = statusOf(connshare.ForWatcher(ctx), store, id)
			}
		}
	}
}

// ConversationID returns the ID of the first Run in the conversation that state belongs to, or "" for an empty
// state. Older versions did not record this ID, so for their Runs it follows the links to earlier Runs.
func ConversationID(ctx context.Context, store journal.Store, state *journal.State) (string, error) {
	if state.Started == nil {
		return "", nil
	}
	id := state.RunID
	started := *state.Started
	// The links can form a cycle: if a Run is deleted and its idempotency key is used again, a later Run gets the ID
	// that an earlier one links to. So stop at an ID that was already visited.
	for seen := map[string]bool{}; !seen[id]; {
		parent := cmp.Or(started.Follows, started.Retries)
		if started.Conversation != "" || parent == "" {
			break
		}
		earlier, err := Start(ctx, store, parent)
		if earlier == nil {
			return parent, err
		}
		seen[id] = true
		id = parent
		started = *earlier
	}
	return cmp.Or(started.Conversation, id), nil
}

// Timeout limits one store operation outside a Run actor.
const Timeout = 30 * time.Second

// ErrClosed is returned for requests to a closed runtime.
var ErrClosed error = failure.New(failure.KindCancelled, "this runtime is closed", nil)

// Failure wraps an error from a journal store so that it has a [failure.Kind], unless it already has one.
func Failure(err error) error {
	if _, typed := errors.AsType[failure.Failure](err); typed || err == nil {
		return err
	}
	return failure.New(failure.KindInternal, fmt.Sprintf("the journal cannot be used: %v", err), err)
}

func invalid(format string, args ...any) error {
	return failure.New(failure.KindInvalidArguments, fmt.Sprintf(format, args...), nil)
}
