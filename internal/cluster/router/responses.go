package router

import (
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/modeltext"
	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/messages"
)

// onAccepted records that a node accepted a request.
func (m *machine) onAccepted(id string, now time.Time) {
	if request, open := m.open[id]; open && request.state != Seeking {
		if request.state == Carried {
			request.state = Taken
			if route := m.routes[request.digest]; route != nil {
				route.failures = 0
			}
		}
		request.heard = now
	}
}

// onProgress records that a chunk of a request or of its response was transferred.
func (m *machine) onProgress(id string, now time.Time) {
	if request, open := m.open[id]; open {
		request.heard = now
	}
}

// onRefused reroutes or fails a request that a node rejected.
func (m *machine) onRefused(refused *messages.Refused, now time.Time) []effect {
	if effects, gathered := m.gatherRefused(refused); gathered {
		return effects
	}
	request, open := m.open[refused.GetId()]
	if !open || request.state == Seeking {
		return nil
	}
	isOwner := refused.GetReason() == messages.Refused_REASON_BUSY || refused.GetReason() == messages.Refused_REASON_NOT_KNOWN
	if route := m.routes[request.digest]; route != nil && !isOwner {
		route.owner = ""
		route.failures++
	}
	switch {
	case request.state == Taken || refused.GetBy() != request.peer.ID:
		return m.onLost(request, now)
	case refused.GetReason() == messages.Refused_REASON_BUSY:
		return m.fail(request, failure.New(failure.KindBusy, "the node that owns the connection is overloaded", nil))
	case refused.GetReason() == messages.Refused_REASON_NOT_KNOWN:
		return m.fail(request, unsupportedError(request.peer))
	case request.cancelled:
		return m.fail(request, errCancelled)
	}
	return m.retry(request, now)
}

// unsupportedError is the error for a request that a node's earlier release does not support.
func unsupportedError(of *peer) error {
	return failure.New(failure.KindMcpServerUnreachable, fmt.Sprintf(
		"node %s runs an earlier release that does not support this request", of.Node), messages.ErrOwnFault)
}

// onLost retries a request whose node was lost, or reports an unknown outcome if it is not repeatable.
func (m *machine) onLost(request *request, now time.Time) []effect {
	if call, isCall := request.message.(*messages.CallTool); isCall && !request.repeatable() {
		m.forget(request)
		return []effect{respond{request.asked, unknownOutcome(call)}}
	}
	request.lost = true
	if request.state == Taken {
		request.since = now
	}
	return m.retry(request, now)
}

// searchExpired reports whether it is too late to send a request to a node.
func (m *machine) searchExpired(request *request, now time.Time) bool {
	return now.Sub(request.since) > m.deps.Budget || (!request.sendBy.IsZero() && now.After(request.sendBy))
}

// retry routes a request again under a new ID, unless it is too late for that.
func (m *machine) retry(request *request, now time.Time) []effect {
	if m.searchExpired(request, now) {
		return m.fail(request, noOwnerError(request))
	}
	m.forget(request)
	request.id = m.nextID()
	request.state = Seeking
	m.open[request.id] = request
	m.asked[request.asked] = request.id
	return m.enqueue(request, now)
}

// noOwnerError is the error for a request for which no node was found.
func noOwnerError(request *request) error {
	return failure.New(failure.KindMcpServerUnreachable, fmt.Sprintf(
		"no cluster node is available for the connection to %q", serverOf(request)), messages.ErrOwnFault)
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
	request, open := m.open[from.GetId()]
	if !open || request.state == Seeking {
		return effects
	}
	switch message := request.message.(type) {
	case *messages.GetCatalogue:
		if catalogue, complete := m.cache.update(cacheKey(request), from, now); complete {
			catalogue.RequestId = message.GetRequestId()
			if m.deps.Review != nil && !message.GetUnreviewed() {
				catalogue.Snapshot = m.deps.Review(message.GetTarget(), catalogue.GetSnapshot())
			}
			m.forget(request)
			return append(effects, respond{request.asked, catalogue})
		}
	case *messages.CallTool:
		if done := from.GetCallDone(); done != nil {
			done.CallId = message.GetCallId()
			if request.lost && done.GetNewSession() != "" {
				done.Sent = true // the node that was lost may have sent the call in the old session
			}
			if request.lost {
				done = toolcall.AfterRepeat(message, done)
			}
			m.forget(request)
			return append(effects, respond{request.asked, done})
		}
	}
	return append(effects, m.onLost(request, now)...)
}

func (m *machine) isOpen(id string) bool {
	_, open := m.open[id]
	return open
}

// onEnd returns the response to a request that is pending when the router stops. It returns nil if the request
// cannot have had any effect.
func (m *machine) onEnd(asked supervise.Asked) proto.Message {
	request, open := m.open[m.asked[asked]]
	if !open || (request.state == Seeking && !request.lost) {
		return nil
	}
	if call, isCall := request.message.(*messages.CallTool); isCall {
		return unknownOutcome(call)
	}
	return nil
}
