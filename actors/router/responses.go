package router

import (
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/psych-systems/psych-go/actors/supervision"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/modeltext"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/messages"
)

// onAccepted records that a node accepted a request.
func (m *machine) onAccepted(id string, now time.Time) {
	if one, open := m.open[id]; open && one.state != Seeking {
		if one.state == Carried {
			one.state = Taken
			if to := m.routes[one.digest]; to != nil {
				to.failures = 0
			}
		}
		one.heard = now
	}
}

// onProgress records that a chunk of a request or of its response was transferred.
func (m *machine) onProgress(id string, now time.Time) {
	if one, open := m.open[id]; open {
		one.heard = now
	}
}

// onRefused reroutes or fails a request that a node rejected.
func (m *machine) onRefused(refused *messages.Refused, now time.Time) []effect {
	if effects, gathered := m.gatherRefused(refused); gathered {
		return effects
	}
	one, open := m.open[refused.GetId()]
	if !open || one.state == Seeking {
		return nil
	}
	isOwner := refused.GetReason() == messages.Refused_REASON_BUSY || refused.GetReason() == messages.Refused_REASON_NOT_KNOWN
	if to := m.routes[one.digest]; to != nil && !isOwner {
		to.owner = ""
		to.failures++
	}
	switch {
	case one.state == Taken || refused.GetBy() != one.peer.ID:
		return m.onLost(one, now)
	case refused.GetReason() == messages.Refused_REASON_BUSY:
		return m.fail(one, failure.New(failure.KindBusy, "the node that owns the connection is overloaded", nil))
	case refused.GetReason() == messages.Refused_REASON_NOT_KNOWN:
		return m.fail(one, unsupportedError(one.peer))
	case one.cancelled:
		return m.fail(one, errCancelled)
	}
	return m.retry(one, now)
}

// unsupportedError is the error for a request that a node's earlier release does not support.
func unsupportedError(of *peer) error {
	return failure.New(failure.KindMcpServerUnreachable, fmt.Sprintf(
		"node %s runs an earlier release that does not support this request", of.Node), messages.ErrOwnFault)
}

// onLost retries a request whose node was lost, or reports an unknown outcome if it is not repeatable.
func (m *machine) onLost(one *request, now time.Time) []effect {
	if call, isCall := one.message.(*messages.CallTool); isCall && !one.repeatable() {
		m.forget(one)
		return []effect{respond{one.asked, unknownOutcome(call)}}
	}
	one.lost = true
	if one.state == Taken {
		one.since = now
	}
	return m.retry(one, now)
}

// searchExpired reports whether it is too late to send a request to a node.
func (m *machine) searchExpired(one *request, now time.Time) bool {
	return now.Sub(one.since) > m.deps.Budget || (!one.sendBy.IsZero() && now.After(one.sendBy))
}

// retry routes a request again under a new ID, unless it is too late for that.
func (m *machine) retry(one *request, now time.Time) []effect {
	if m.searchExpired(one, now) {
		return m.fail(one, noOwnerError(one))
	}
	m.forget(one)
	one.id = m.nextID()
	one.state = Seeking
	m.open[one.id] = one
	m.asked[one.asked] = one.id
	return m.enqueue(one, now)
}

// noOwnerError is the error for a request for which no node was found.
func noOwnerError(one *request) error {
	return failure.New(failure.KindMcpServerUnreachable, fmt.Sprintf(
		"no cluster node is available for the connection to %q", serverOf(one)), messages.ErrOwnFault)
}

// unknownOutcome is the response to a call whose node was lost after the call was sent.
func unknownOutcome(call *messages.CallTool) *messages.CallDone {
	return &messages.CallDone{CallId: call.GetCallId(), Sent: true, Failure: messages.FailureOf(failure.New(failure.KindOutcomeUnknown,
		fmt.Sprintf("the node that called tool %q on server %q was lost before it responded; %s",
			call.GetTool(), call.GetTarget().GetServer(), modeltext.VerifyFirst), nil))}
}

// onAnswered delivers a node's response. It acknowledges the response even if no caller waits for it.
func (m *machine) onAnswered(from *messages.Answered, now time.Time) []effect {
	var effects []effect
	if by := m.peers[from.GetBy()]; by != nil {
		effects = append(effects, sendMessage{by.Peer, &messages.Settled{Ids: []string{from.GetId()}}})
	}
	if gathered, ok := m.gatherAnswered(from); ok {
		return append(effects, gathered...)
	}
	one, open := m.open[from.GetId()]
	if !open || one.state == Seeking {
		return effects
	}
	switch message := one.message.(type) {
	case *messages.GetCatalogue:
		if catalogue, complete := m.cache.update(cacheKey(one), from, now); complete {
			catalogue.RequestId = message.GetRequestId()
			if m.deps.Review != nil && !message.GetUnreviewed() {
				catalogue.Snapshot = m.deps.Review(message.GetTarget(), catalogue.GetSnapshot())
			}
			m.forget(one)
			return append(effects, respond{one.asked, catalogue})
		}
	case *messages.CallTool:
		if done := from.GetCallDone(); done != nil {
			done.CallId = message.GetCallId()
			if one.lost && done.GetNewSession() != "" {
				done.Sent = true // the node that was lost may have sent the call in the old session
			}
			if one.lost {
				done = toolcall.AfterRepeat(message, done)
			}
			m.forget(one)
			return append(effects, respond{one.asked, done})
		}
	}
	return append(effects, m.onLost(one, now)...)
}

func (m *machine) isOpen(id string) bool {
	_, open := m.open[id]
	return open
}

// onEnd returns the response to a request that is pending when the router stops. It returns nil if the request
// cannot have had any effect.
func (m *machine) onEnd(asked supervision.Asked) proto.Message {
	one, open := m.open[m.asked[asked]]
	if !open || (one.state == Seeking && !one.lost) {
		return nil
	}
	if call, isCall := one.message.(*messages.CallTool); isCall {
		return unknownOutcome(call)
	}
	return nil
}
