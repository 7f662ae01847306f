package runstore

import (
	"context"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/journal"
)

// stoppedTimeout is how long after a cancellation the outcome of a server's write can be expected. It adds the time to cancel
// a write that outlasts its grace, and to record that.
const stoppedTimeout = toolcall.WriteGrace + 2*time.Second

// AwaitStoppedWrites waits for those calls of a list that a cancelled Run still has in flight at a server. It reports whether one of
// them has got its outcome, so that the list is out of date.
func AwaitStoppedWrites(ctx context.Context, store journal.Store, list []journal.UnknownWrite) (changed bool) {
	for _, entry := range list {
		for _, call := range entry.EarlierCalls() {
			if entry.Server != "" && call.InFlight && AwaitStopped(ctx, store, call) != "" {
				changed = true
			}
		}
	}
	return changed
}

// AwaitStopped returns the outcome of a server's write. If there is none yet and the write's root Run has been cancelled, it waits
// while the write may still finish; see [toolcall.WriteGrace]. It returns "" if it finds no outcome, or cannot read the Run.
func AwaitStopped(ctx context.Context, store journal.Store, call journal.EarlierCall) journal.Outcome {
	rootID, _, _ := strings.Cut(call.RunID, childSeparator)
	root, err := Summarize(ctx, store, rootID)
	if err != nil {
		return ""
	}
	// The cancellation's time is zero if there is none. It may also come from a node whose clock is ahead.
	deadline := time.Now().Add(min(time.Until(root.CancelledAt.Add(stoppedTimeout)), stoppedTimeout))
	finder := outcomeFinder{call: call}
	for attempt := 1; ; attempt++ {
		outcome, err := finder.readOn(ctx, store)
		if outcome != "" || err != nil || !time.Now().Before(deadline) {
			return outcome
		}
		if backoff.Sleep(ctx, stoppedPollDelay(attempt)) != nil {
			return ""
		}
	}
}

// AwaitStart waits for a Run that is queued behind a cancelled one, which may still be letting a write finish. It reports
// whether the Run has left the queue. It returns false immediately if the Run in progress has not been cancelled.
func AwaitStart(ctx context.Context, store journal.Store, id string) (bool, error) {
	deadline := time.Now().Add(stoppedTimeout)
	for attempt := 1; ; attempt++ {
		run, err := Find(ctx, store, id)
		if run == nil || Withdrawn(&run.State) {
			return false, err
		}
		if !run.Queued {
			return true, nil
		}
		for run != nil && run.Queued {
			run, err = Find(ctx, store, run.Started.Follows)
		}
		isWorking := run != nil && run.Cancelled == nil && run.Finished == nil
		if err != nil || isWorking || !time.Now().Before(deadline) {
			return false, err
		}
		if err := backoff.Sleep(ctx, stoppedPollDelay(attempt)); err != nil {
			return false, err
		}
	}
}

func stoppedPollDelay(attempt int) time.Duration {
	return backoff.Exponential(20*time.Millisecond, 250*time.Millisecond, attempt)
}

// outcomeFinder searches the records of a Run for the outcome of one call.
type outcomeFinder struct {
	call journal.EarlierCall
	// seq is the last record that has been read, and turn is the Run's turn at that record.
	seq  int64
	turn int
}

// readOn reads the records that it has not read yet, and returns the call's outcome or "".
func (f *outcomeFinder) readOn(ctx context.Context, store journal.Store) (journal.Outcome, error) {
	for record, err := range runlog.Each(ctx, store, f.call.RunID, f.seq, journal.DetailOutline) {
		if err != nil {
			return "", err
		}
		f.seq = record.Seq
		switch entry := record.Entry.(type) {
		case journal.TurnStarted:
			f.turn = entry.Turn
		case journal.ToolCallFinished:
			if entry.CallID == f.call.CallID && f.turn == f.call.Turn {
				return entry.Outcome, nil
			}
		}
	}
	return "", nil
}
