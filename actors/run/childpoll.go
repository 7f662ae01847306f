package run

import (
	"time"

	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/journal"
)

const (
	// A waiting parent is woken by a [journal.ChildChanged] record. A crash can lose that record, so the parent also
	// polls its children. The delay between polls grows from minChildPoll to maxChildPoll. The scheduler skips a poll
	// that would find no change.
	minChildPoll, maxChildPoll = 5 * time.Second, time.Minute
	// The longer a Run has been suspended, the longer it delays its task polls and retries; see [waiter.withPoll].
	// maxSuspendedPoll limits that growth.
	maxSuspendedPoll = 10 * time.Minute
)

// withPoll sets a wake-up time (PollAt) in the last of the entries that suspend the Run. A suspended Run normally
// sleeps until a user decides. It must wake earlier if descendants are still running, or if it has a task to poll or a
// call to retry. It must also wake if awaitsWrite is set; see [machine.awaitsClaimableWrite]. In other cases the
// entries are unchanged. Task polls and retries write records, so their delay grows with the time that the Run has spent
// suspended.
func (w *waiter) withPoll(entries []journal.Entry, awaitsWrite bool) []journal.Entry {
	last := len(entries) - 1
	retry := w.nextRetry
	if last < 0 {
		return nil
	}
	wait, suspends := entries[last].(journal.Suspended)
	needsPoll := retry != nil || w.children.areRunning() || awaitsWrite
	if !suspends || !needsPoll {
		return entries
	}
	now := w.journal.recordedAt
	delay := minChildPoll
	if retry != nil {
		delay = max(delay, retry.RetryAt.Sub(now), min(w.log.Rested/4, maxSuspendedPoll))
	}
	wait.PollAt = now.Add(delay).UTC()
	entries[last] = wait
	return entries
}

// scheduleChildPoll schedules the next poll of the children that are still running, with exponential backoff. It does
// nothing if the Run already has a retry or another wait to record. A long wait normally stops the actor. If the store
// is not durable, the actor keeps running, because nothing else could continue the Run.
func (w *waiter) scheduleChildPoll() {
	running := w.table.list(phaseDelegated)
	if len(running) == 0 || w.nextRetry != nil || w.anyHeld() {
		return
	}
	wait := journal.RetryScheduled{
		Dependency: journal.DependencyAgent,
		Name:       running[0].route.Tool.Public,
		Because:    "sub-agents are running",
	}
	w.scheduleWait(wait, backoff.Exponential(minChildPoll, maxChildPoll, w.lastRetry.Attempt+1), w.journal.recordedAt)
	if !w.rules.durable {
		w.nextRetry.Owner = w.rules.owner
	}
}

// wasReleasedForChildren reports whether the Run's last wait stopped its actor because sub-agents were running.
func (w *waiter) wasReleasedForChildren() bool {
	return w.lastRetry.Dependency == journal.DependencyAgent && w.lastRetry.Owner == ""
}
