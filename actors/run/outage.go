package run

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/core/excerpt"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// longWait is the delay from which a waiting Run releases its actor and its slot.
const longWait = 2 * time.Second

// leasePause delays a call that was held back for an expired lease. The node that sends it
// may have a faster clock, and would otherwise reject it again in a tight loop.
const leasePause = 100 * time.Millisecond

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

// waits is a Run's state with regard to outages.
type waits struct {
	// next is the wait to record once nothing is in flight; nil if there is none.
	next *journal.RetryScheduled
	// last is the latest recorded wait; zero once the Run has made progress.
	last journal.RetryScheduled
	// unsent is the started calls that are known not to be in flight, and that the journal
	// does not mark as such.
	unsent lazyMap[bool]
}

// observe takes an entry that is in the journal.
func (w *waits) observe(entry journal.Entry) {
	switch entry := entry.(type) {
	case journal.RetryScheduled:
		w.next, w.last = nil, entry
		clear(w.unsent)
	case journal.RunContinued:
		w.next = nil
	case journal.ToolCallFinished:
		delete(w.unsent, entry.CallID)
		w.last = journal.RetryScheduled{}
	case journal.TurnStarted, journal.ModelCallFinished, journal.Suspended:
		w.last = journal.RetryScheduled{}
	}
}

// entry returns the record of the next wait. Without one, it returns a wait that is already
// due if the next owner must learn of unsent calls.
func (w *waits) entry(now time.Time) []journal.Entry {
	wait := journal.RetryScheduled{Dependency: journal.DependencyLease, Because: "the run was released with unsent calls", Attempt: 1, RetryAt: now}
	switch {
	case w.next != nil:
		wait = *w.next
	case len(w.unsent) == 0:
		return nil
	}
	wait.Unsent = slices.Sorted(maps.Keys(w.unsent))
	return []journal.Entry{wait}
}

// survivesOutages reports whether the Run waits for a dependency until its deadline.
func (m *machine) survivesOutages() bool { return m.rules.durable && m.client == nil }

// scheduleRetry plans the wait after an outage.
func (m *machine) scheduleRetry(cause outage, now time.Time) {
	delay := backoff.Delay(m.outages.last.Attempt+1, cause.retryAfter, m.rules.jitter())
	m.scheduleWait(journal.RetryScheduled{Dependency: cause.dependency, Name: cause.name, Because: recorded(cause.err).Message}, delay, now)
}

// scheduleWait plans a wait, which rest records. Of several waits the longest counts.
func (m *machine) scheduleWait(wait journal.RetryScheduled, delay time.Duration, now time.Time) {
	delay = min(delay, m.log.Deadline(m.spec.Limits.Deadline).Sub(now))
	wait.Attempt, wait.RetryAt = m.outages.last.Attempt+1, now.Add(delay).UTC()
	if delay < longWait {
		wait.Owner = m.rules.owner
	}
	if m.outages.next == nil || wait.RetryAt.After(m.outages.next.RetryAt) {
		m.outages.next = &wait
	}
}

// footprint returns the bytes that the Run holds, with room for the results of its unfinished calls.
func (m *machine) footprint() int64 {
	bytes := m.bytes
	for i := range m.log.Calls {
		if m.log.Calls[i].Finished == nil && m.client == nil {
			bytes += excerpt.MaxWhole
		}
	}
	return bytes
}

// mustYield reports whether the Run leaves memory because other Runs fill its tenant's share. It does
// so only after it has completed the step in the given state, so that yielding cannot stop all progress.
func (m *machine) mustYield(after State) bool {
	return m.state == after && m.survivesOutages() && m.rules.hasRoom != nil && !m.rules.hasRoom(m.counted)
}

// yield releases the Run. A process claims it again once it has room.
func (m *machine) yield() []effect {
	if len(m.writing)+len(m.queued) > 0 {
		return nil // proceed is called again after the append
	}
	return m.write(journal.RetryScheduled{
		Dependency: journal.DependencyMemory, Because: "other runs use the tenant's share of memory", Attempt: 1, RetryAt: m.recordedAt,
	})
}

// becomeWaiting starts the wait that has just been recorded.
func (m *machine) becomeWaiting() []effect {
	clear(m.held)
	switch {
	case m.leaving:
		m.state = Resting
		return []effect{stopWork{}, handedOver{}}
	case m.log.Owner == "":
		return m.becomeResting()
	default:
		m.state, m.offerTurn = Loading, 0
		return []effect{stopWork{}, armRetry{m.log.Retry.RetryAt}}
	}
}

// onRetryDue ends a wait in memory, in the same way as a new owner would.
func (m *machine) onRetryDue(now time.Time) []effect {
	if m.state != Loading || len(m.writing) > 0 {
		return nil
	}
	return m.takeUp(now)
}

// postpone keeps a call that could not be sent for a later attempt. It reports false if
// the error is the call's outcome instead.
func (m *machine) postpone(call *plan, err error, now time.Time) ([]effect, bool) {
	server := m.server(call.route.Tool.Server)
	cause := serverOutage(server, err)
	if cause == nil || call.lost || !m.survivesOutages() {
		return nil, false
	}
	logged, inProgram := m.log.Call(call.id), m.parentOf(call.id) != ""
	decided := logged != nil && logged.Decision != nil
	switch {
	case (server.Optional || inProgram) && !decided && !errors.Is(err, messages.ErrOwnFault), inProgram && !call.sent():
		return nil, false
	case inProgram: // a running program cannot leave memory; its time limit ends the wait
		call.postponed++
		return m.resend(call, backoff.Delay(call.postponed, cause.retryAfter, m.rules.jitter())), true
	case call.resumes != nil:
		m.retried.set(call.id, *call.resumes)
		delete(m.outages.unsent, call.id)
	case call.sent():
		m.outages.unsent.set(call.id, true)
	}
	delete(m.calls, call.id)
	m.scheduleRetry(*cause, now)
	return m.rest(), true
}

// resend sends a call again that did not reach its server.
func (m *machine) resend(call *plan, after time.Duration) []effect {
	if !call.lost {
		m.outages.unsent.set(call.id, true)
	}
	return []effect{findTarget{purpose: forCall(call.id), server: m.server(call.route.Tool.Server), after: after}}
}

// owesCall reports whether a call to a server was approved or postponed and is still to be sent.
func (m *machine) owesCall(alias string) bool {
	return slices.ContainsFunc(m.log.All(), func(call journal.Call) bool {
		approved := call.Decision != nil && call.Decision.Approved
		return call.Finished == nil && (approved || m.outages.unsent[call.CallID]) &&
			(call.Wait != nil && call.Wait.Server == alias || call.Started != nil && call.Started.Server == alias)
	})
}
