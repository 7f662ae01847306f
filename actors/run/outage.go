package run

import (
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// longWait is the delay from which a waiting Run releases its actor and its slot.
const longWait = 2 * time.Second

// outage is a transient failure of a dependency.
type outage struct {
	dependency journal.Dependency
	name       string
	err        error
	retryAfter time.Duration
}

// serverOutage classifies the failure of a request that a server did not execute. It
// returns nil if waiting would not help.
func serverOutage(server *spec.Server, err error) *outage {
	if server == nil || err == nil {
		return nil
	}
	details := messages.FailureOf(err)
	found := &outage{journal.DependencyMCPServer, server.Name, err, time.Duration(details.GetRetryAfterMs()) * time.Millisecond}
	switch kind := failure.KindOf(err); {
	case details.GetSecretsUnavailable():
		found.dependency = journal.DependencySecrets
	case details.GetOwnFault() && details.GetTokenStoreUnavailable():
		found.dependency = journal.DependencyTokenStore
	case details.GetOwnFault():
	case details.GetRejected(), kind != failure.KindMcpServerUnreachable && kind != failure.KindDeadlineExceeded && kind != failure.KindBusy:
		return nil
	}
	return found
}

// retryEntries returns the record of the next retry. Without one, it returns a retry that is already
// due if the next owner must learn of unsent calls.
func (w *waiter) retryEntries() []journal.Entry {
	retry := journal.RetryScheduled{Dependency: journal.DependencyLease, Because: "the run was released with unsent calls", Attempt: 1, RetryAt: w.journal.claimedAt}
	switch {
	case w.nextRetry != nil:
		retry = *w.nextRetry
	case !w.table.has(phasesUnsent):
		return nil
	}
	for _, call := range w.table.list(phasesUnsent) {
		retry.Unsent = append(retry.Unsent, call.id)
	}
	return []journal.Entry{retry}
}

// survivesOutages reports whether the Run waits for a dependency until its deadline.
func (w *waiter) survivesOutages() bool { return w.rules.durable && w.client == nil }

// scheduleRetry plans the wait after an outage.
func (w *waiter) scheduleRetry(cause outage, now time.Time) {
	delay := backoff.Delay(w.lastRetry.Attempt+1, cause.retryAfter, w.rules.jitter())
	w.scheduleWait(journal.RetryScheduled{Dependency: cause.dependency, Name: cause.name, Because: journalError(cause.err).Message}, delay, now)
}

// scheduleWait plans a wait, which suspend records. The longest of several waits applies.
func (w *waiter) scheduleWait(wait journal.RetryScheduled, delay time.Duration, now time.Time) {
	delay = min(delay, w.deadline().Sub(now))
	wait.Attempt, wait.RetryAt = w.lastRetry.Attempt+1, now.Add(delay).UTC()
	if delay < longWait {
		wait.Owner = w.rules.owner
	}
	if w.nextRetry == nil || wait.RetryAt.After(w.nextRetry.RetryAt) {
		w.nextRetry = &wait
	}
}

// mustYield reports whether the Run leaves memory because other Runs fill its tenant's share. It does
// so only after it has completed the step in the given state, so that yielding cannot stop all progress.
func (w *waiter) mustYield(after State) bool {
	return w.state == after && w.survivesOutages() && w.rules.hasRoom != nil && !w.rules.hasRoom(w.chargedBytes)
}

// yield releases the Run. A process claims it again once it has capacity.
func (w *waiter) yield() []effect {
	if w.journal.busy() {
		return nil // proceed is called again after the append
	}
	return w.journal.write(journal.RetryScheduled{
		Dependency: journal.DependencyMemory, Because: "other runs use the tenant's share of memory", Attempt: 1, RetryAt: w.journal.recordedAt,
	})
}

// onRetryRecorded starts the wait that has just been recorded.
func (w *waiter) onRetryRecorded() []effect {
	w.clearHeld()
	switch {
	case w.handingOver:
		w.state = Resting
		return []effect{stopWork{}, handedOver{}}
	case w.log.Owner == "":
		return w.becomeResting()
	default:
		w.state, w.turn.offerTurn = Loading, 0
		return []effect{stopWork{}, armRetry{w.log.Retry.RetryAt}}
	}
}

// onRetryDue ends a wait in memory, in the same way as a new owner would.
func (w *waiter) onRetryDue(now time.Time) []effect {
	if w.state != Loading || len(w.journal.writing) > 0 {
		return nil
	}
	return w.journal.claim(now)
}
