package runstore

import (
	"context"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/journal"
)

// stoppedTimeout is how long after a cancellation the outcome of a server's write can be expected. It adds the time to cancel
// a write that outlasts its grace, and to record that.
const stoppedTimeout = toolcall.WriteGrace + 2*time.Second

// maxFunctionWait limits the wait for the result of a stopped function, whose claim may last an hour. An HTTP request or the
// check of a call must end within 30 seconds.
const maxFunctionWait = 20 * time.Second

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

// AwaitStopped returns the outcome of a write. If there is none yet and the write's root Run has been cancelled, it waits
// while the write may still finish; see [stopDeadline]. It returns "" if it finds no outcome, or cannot read the Run.
func AwaitStopped(ctx context.Context, store journal.Store, call journal.EarlierCall) journal.Outcome {
	rootID, _, _ := strings.Cut(call.RunID, childSeparator)
	root, err := Summarize(ctx, store, rootID)
	if err != nil {
		return ""
	}
	deadline := stopDeadline(root)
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

// stopDeadline returns until when to wait for the writes of a cancelled Run. A server's write may finish within
// [toolcall.WriteGrace], and a function's until its claim expires. The result is zero if the Run has not been cancelled.
func stopDeadline(run *runlog.Summary) time.Time {
	if run.Cancelled == nil {
		return time.Time{}
	}
	now := time.Now()
	forServers := min(run.CancelledAt.Add(stoppedTimeout).Sub(now), stoppedTimeout) // the clock of another node may be ahead
	forFunctions := min(runlog.WritesClaimedUntil(&run.State, now).Sub(now), maxFunctionWait)
	return now.Add(max(forServers, forFunctions))
}

// AwaitEnd waits for a cancelled Run that is letting a write finish, and reports whether the Run has ended meanwhile. It returns
// false immediately for any other Run. run is what the caller has read.
func AwaitEnd(ctx context.Context, store journal.Store, run *journal.State) bool {
	if run.Cancelled == nil || run.Finished != nil {
		return false
	}
	var deadline time.Time
	for attempt := 1; ; attempt++ {
		refund := membudget.Mark(ctx)
		current, _ := Find(ctx, store, run.RunID) // after an error, the caller reports that the Run is unfinished
		refund()
		if current == nil || current.Finished != nil {
			return current != nil
		}
		if attempt == 1 {
			deadline = stopDeadline(current)
		}
		if !time.Now().Before(deadline) || backoff.Sleep(ctx, stoppedPollDelay(attempt)) != nil {
			return false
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
