package runstore

import (
	"context"
	"time"

	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/journal"
)

// Related holds the Runs of a thread's other conversations. A caller can search for them while it loads the Run to follow,
// and so save [Followed.UpdateWrites] a round trip.
type Related struct {
	thread       runlog.Thread
	conversation string
	since        time.Time
	runs         []string
}

// SearchRelated lists the root Runs of a thread that are not in the given conversation. since is the start time of the Run
// that the new one follows.
func SearchRelated(ctx context.Context, store journal.Store, thread runlog.Thread, conversation string, since time.Time) (*Related, error) {
	runs, err := searchThread(ctx, store, thread, conversation, since)
	return &Related{thread: thread, conversation: conversation, since: since, runs: runs}, err
}

// searchRelated is like [searchThread], but uses f.Related if that search has covered this one. It does so only once,
// because a later call must find the Runs that have started since.
func (f *Followed) searchRelated(ctx context.Context, store journal.Store, thread runlog.Thread, conversation string, since time.Time) ([]string, error) {
	found := f.Related
	f.Related = nil
	if found != nil && found.thread == thread && found.conversation == conversation && !found.since.After(since) {
		return found.runs, nil
	}
	return searchThread(ctx, store, thread, conversation, since)
}
