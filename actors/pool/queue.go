package pool

import (
	"fmt"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/messages"
)

const (
	// maxQueued limits the messages that wait for one key's connection, and maxQueuedTotal those of all keys.
	maxQueued, maxQueuedTotal = 1024, 16_384
	// maxWait limits how long a request stays queued in the pool. It then fails with failure.Busy, and its Run retries
	// it.
	maxWait = 10 * time.Second
	// dispatchInterval is how often the pool tries again to create connections while requests are queued.
	dispatchInterval = 50 * time.Millisecond
)

// waiter holds the messages for a key that cannot be routed yet: the key has no connection, or its connection is
// stopping or must give up its slot to another tenant.
type waiter struct {
	key    messages.PoolKey
	since  time.Time
	queued []envelope
}

func tenantOf(key messages.PoolKey) string { return key.Scope().Tenant }

// enqueue queues a message until its key has a connection that can take it, or rejects the message if the queues are
// full. A message that needs no response, such as a cancellation, is not worth a new connection, so it is dropped
// unless a request is already queued for the key.
func (m *machine) enqueue(key messages.PoolKey, incoming envelope, now time.Time) []effect {
	w := m.waiters[key]
	tenant := tenantOf(key)
	switch {
	case w == nil && !incoming.isRequest:
		return nil
	case w != nil && len(w.queued) >= maxQueued, !m.queued.Fits(tenant, 1, maxQueuedTotal):
		return []effect{reject{incoming.asked, failure.New(failure.KindBusy, fmt.Sprintf(
			"too many requests are waiting for a connection to %q; retry later", incoming.target.GetServer()), nil)}}
	case w == nil:
		w = &waiter{key: key, since: now}
		m.waiters[key] = w
		m.waitersByTenant[tenant] = append(m.waitersByTenant[tenant], w)
	}
	incoming.expires = now.Add(waitLimit(incoming.message, now))
	w.queued = append(w.queued, incoming)
	m.queued.Add(tenant, 1)
	return nil
}

// reportQueued notifies the sender of the key's newest queued request that the request is waiting for a connection.
// Only a tool list request with ReportQueue set gets this notice, and only once.
func (m *machine) reportQueued(key messages.PoolKey) []effect {
	w := m.waiters[key]
	if w == nil {
		return nil
	}
	newest := &w.queued[len(w.queued)-1]
	if listing, _ := newest.message.(*messages.GetCatalogue); !listing.GetReportQueue() || newest.reported {
		return nil
	}
	newest.reported = true
	return []effect{reportQueue{newest.asked, true}}
}

// waitLimit returns how long a request may wait for a connection: maxWait, or half of the time until its deadline if
// that is less. A call that waited until just before its deadline would be sent and then time out, leaving its outcome
// unknown. Rejecting it earlier is better, because a call that was never sent can be retried.
func waitLimit(message any, now time.Time) time.Duration {
	if limited, ok := message.(interface{ GetDeadlineUnixMs() int64 }); ok && limited.GetDeadlineUnixMs() > 0 {
		return min(maxWait, time.UnixMilli(limited.GetDeadlineUnixMs()).Sub(now)/2)
	}
	return maxWait
}

// dequeue removes and returns the waiter's messages that match. If no request remains, it also removes the waiter,
// together with any remaining messages that need no response.
func (m *machine) dequeue(w *waiter, matches func(envelope) bool) (removed []envelope) {
	tenant := tenantOf(w.key)
	before := len(w.queued)
	w.queued = slices.DeleteFunc(w.queued, func(queued envelope) bool {
		if matches(queued) {
			removed = append(removed, queued)
			return true
		}
		return false
	})
	hasRequest := slices.ContainsFunc(w.queued, func(queued envelope) bool { return queued.isRequest })
	if !hasRequest {
		w.queued = nil
		delete(m.waiters, w.key)
		m.waitersByTenant[tenant] = slices.DeleteFunc(m.waitersByTenant[tenant], func(other *waiter) bool { return other == w })
		if len(m.waitersByTenant[tenant]) == 0 {
			delete(m.waitersByTenant, tenant)
		}
	}
	m.queued.Add(tenant, len(w.queued)-before)
	return removed
}

// flush forwards all messages that are queued for the key of the given connection to that connection, oldest first.
func (m *machine) flush(connection *entry, now time.Time) (effects []effect) {
	if w := m.waiters[connection.key]; w != nil {
		for _, queued := range m.dequeue(w, func(envelope) bool { return true }) {
			if queued.reported {
				effects = append(effects, reportQueue{queued.asked, false})
			}
			effects = append(effects, routeTo(connection, queued, now))
		}
	}
	return effects
}

// rejectQueued removes the waiter's requests for which matches returns true, and fails them with the error why.
func (m *machine) rejectQueued(w *waiter, why error, matches func(envelope) bool) (effects []effect) {
	for _, queued := range m.dequeue(w, func(queued envelope) bool { return queued.isRequest && matches(queued) }) {
		effects = append(effects, reject{queued.asked, why})
	}
	return effects
}

var (
	errCancelled    = failure.New(failure.KindCancelled, "the call was cancelled before it was sent", nil)
	errDisconnected = failure.New(failure.KindMcpServerUnreachable, "the connection was closed", messages.ErrOwnFault)
)

// cancelQueued applies a cancellation to requests that are still queued in the pool, which their connection has never
// seen. A CancelCall fails the call that it names, and a ReleaseSession fails all requests for that private session.
func (m *machine) cancelQueued(key messages.PoolKey, notice envelope) []effect {
	w := m.waiters[key]
	if w == nil {
		return nil
	}
	return m.rejectQueued(w, errCancelled, notice.cancels)
}

// cancels reports whether e is a CancelCall or ReleaseSession that applies to another message for the same pool key.
func (e envelope) cancels(other envelope) bool {
	switch message := e.message.(type) {
	case *messages.CancelCall:
		e.asked.ID = message.GetCallId()
		return other.asked == e.asked
	case *messages.ReleaseSession:
		session := e.target.GetSession()
		return session != "" && other.target.GetSession() == session
	default:
		return false
	}
}

// onDispatchDue creates connections for queued requests where it can, and fails the requests that have waited too long.
// It then picks busy connections to drain for the tenants that still wait; see [machine.rebalance].
func (m *machine) onDispatchDue(now time.Time) []effect {
	effects := m.dispatch(now)
	overdue := func(queued envelope) bool { return queued.isRequest && !now.Before(queued.expires) }
	for key, w := range m.waiters {
		if slices.ContainsFunc(w.queued, overdue) {
			effects = append(effects, m.rejectQueued(w, m.fullError(tenantOf(key)), overdue)...)
		}
	}
	return append(effects, m.rebalance(now)...)
}

func (m *machine) fullError(tenant string) error {
	if m.total < m.max && m.running[tenant] >= m.maxPerTenant {
		return failure.New(failure.KindBusy, fmt.Sprintf("the tenant has reached its limit of %d connections; retry later", m.maxPerTenant), nil)
	}
	return failure.New(failure.KindBusy, fmt.Sprintf("all %d connections of the pool are in use; retry later", m.max), nil)
}

// needsDispatch reports whether onDispatchDue has work to do.
func (m *machine) needsDispatch() bool { return len(m.waiters)+len(m.yielding) > 0 }
