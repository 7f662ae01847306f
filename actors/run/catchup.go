package run

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// A schedule's catch_up is how late its work may start. So a scheduled Run whose server is down must not wait until its
// deadline, and then make its first write. Once it has made a write, or has asked a user for something, it must finish instead.
//
// Before the first turn, the wait ends at [journal.RunStarted.CatchUpUntil]. Later, that time may have passed only because the
// model is slow or the Run has much to read, and a server's restart must not fail the Run. Each outage may then last as long
// as one at the Run's start could have.
//
// The Run makes a last attempt when the wait ends, so it uses a server that is back in time. A 429 is no outage: the server is up,
// and many Runs have started together. It is waited out until the deadline.

// catchUpWait returns how long one outage of a server may delay the Run. It returns false if only the deadline limits that.
func (w *waiter) catchUpWait() (_ time.Duration, isLimited bool) {
	until := w.log.Started.CatchUpUntil
	if until.IsZero() || w.mustFinish {
		return 0, false
	}
	return max(until.Sub(w.log.StartedAt), 0), true
}

// catchUpEnd returns when the Run stops waiting for an unavailable server. It returns false if the Run waits until its deadline.
func (w *waiter) catchUpEnd(now time.Time) (_ time.Time, isLimited bool) {
	wait, isLimited := w.catchUpWait()
	if !isLimited || slices.ContainsFunc(w.log.All(), w.mayBeWriting) {
		return time.Time{}, false
	}
	end := w.log.Started.CatchUpUntil
	if w.log.Turn > 0 {
		end = cmp.Or(w.serverDownSince, now).Add(wait)
	}
	return end, end.Before(w.deadline())
}

// observeOutage updates w.serverRetriesSince and w.serverDownSince for a retry that was recorded at a time.
func (w *waiter) observeOutage(retry journal.RetryScheduled, at time.Time) {
	if retry.Dependency != journal.DependencyMCPServer {
		return
	}
	w.serverRetriesSince = cmp.Or(w.serverRetriesSince, at)
	w.serverDownSince = cmp.Or(w.serverDownSince, at)
	if retry.RateLimited {
		w.serverDownSince = time.Time{}
	}
}

// mayBeWriting reports whether an unfinished call may have had an effect that the journal does not show yet: it is a sub-agent, an
// MCP task, or an attempt that a crash has interrupted.
func (w *waiter) mayBeWriting(logged journal.Call) bool {
	if logged.Finished != nil {
		return false
	}
	_, isInterrupted := w.table.find(logged.CallID, phaseInterrupted|phaseRecovering)
	return logged.Delegated() || logged.Task != nil || isInterrupted
}

// observeCommitment sets w.mustFinish if an entry shows that the Run has made a write, or has asked a user about a call.
func (w *waiter) observeCommitment(entry journal.Entry) {
	switch entry := entry.(type) {
	case journal.ToolCallFinished:
		if logged := w.log.Call(entry.CallID); logged != nil && !w.mustFinish && !w.log.Started.CatchUpUntil.IsZero() {
			_, w.mustFinish = logged.Write()
		}
	case journal.ChildFinished:
		w.mustFinish = w.mustFinish || len(entry.Writes) > 0
	case journal.Suspended:
		w.mustFinish = w.mustFinish || entry.CallID != ""
	}
}

// delayWithinCatchUp returns the delay before the next attempt at a server whose outage the Run waits out only until end. It returns
// false if the last attempt has been made, or if the server's Retry-After ends too late.
//
// An attempt that started earlier is not the last one, even if it has failed after end. The server may have returned meanwhile.
func (w *waiter) delayWithinCatchUp(end time.Time, retryAfter time.Duration, now time.Time) (delay time.Duration, waits bool) {
	left := max(end.Sub(now), 0)
	if w.isLastAttempt(end) || left < retryAfter {
		return 0, false
	}
	return min(w.retryDelay(retryAfter), left), true
}

// isLastAttempt reports whether the latest retry was scheduled for the end of a wait.
func (w *waiter) isLastAttempt(end time.Time) bool { return !w.lastRetry.RetryAt.Before(end) }

// scheduleServerRetry is like [waiter.scheduleRetry], for a listing or a call. It schedules nothing, and returns false, if
// the outage has outlasted catch_up. A failure of the runtime itself, such as a full pool, is no outage of the server.
func (w *waiter) scheduleServerRetry(cause outage, now time.Time) (waits bool) {
	end, isLimited := w.catchUpEnd(now)
	isOurs := cause.dependency != journal.DependencyMCPServer || errors.Is(cause.err, messages.ErrOwnFault) || lacksCapacity(cause.err)
	if !isLimited || isOurs || cause.isServerRateLimit() {
		w.scheduleRetry(cause, now)
		return true
	}
	delay, waits := w.delayWithinCatchUp(end, cause.retryAfter, now)
	if !waits && !w.hasWriteInFlight() {
		return false
	}
	if !waits { // failing now would make that write unknown, and its outcome decides whether the Run must finish
		delay = cause.retryAfter
	}
	w.scheduleWait(cause.entry(), delay, now)
	return true
}

// mustReachServer reports whether a listing must be answered by the server, and not from the connection's memory.
//
// With a cached list, a scheduled Run would pay for a model request although its server is down. A session of the Run's own is
// new, so it has no cached list. And during an outage, the connection repeats its latest error for up to 30 seconds, so the
// Run's last attempt would fail although the server is back.
//
// A retry spares the servers that it was not scheduled for, unless it is the last attempt. Its record names only one of several
// that have failed, so [turnRunner.reachSparedServers] checks the others before the first turn starts.
func (t *turnRunner) mustReachServer(index int, target *messages.Target) bool {
	server := &t.spec.MCPServers[index]
	end, isLimited := t.waits.catchUpEnd(t.now())
	if !isLimited || server.Optional {
		return false
	}
	isRetry := !t.waits.serverRetriesSince.IsZero()
	last := t.waits.lastRetry
	if isRetry && last.Name == server.Name {
		return !last.RateLimited
	}
	if isRetry && !last.RateLimited && t.waits.isLastAttempt(end) {
		return true
	}
	if t.log.Turn > 0 || target.GetSession() != "" {
		return false
	}
	return !isRetry || !t.listings.spare(index)
}

// reachSparedServers lists the tools of the servers that a retry has spared, and reports whether there are any.
func (t *turnRunner) reachSparedServers() bool {
	indexes := t.listings.reopenSpared()
	for _, index := range indexes {
		t.emit(t.listAgain(index))
	}
	return len(indexes) > 0
}
