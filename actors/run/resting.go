package run

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/jsondigest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/narrow"
	"github.com/psych-systems/psych-go/offer"
)

// hold has a call wait. Calls that are on their way go on; once none is, the Run
// rests.
func (m *machine) hold(wait journal.Suspended) {
	delete(m.calls, wait.CallID)
	m.held.set(wait.CallID, wait)
}

// waitOf is what the records say of a call that waits from now on.
func (m *machine) waitOf(reason journal.Reason, call *plan, because string, now time.Time) journal.Suspended {
	tool := call.route.Tool
	wait := journal.Suspended{
		Reason: reason, CallID: call.id, ParentCallID: m.parentOf(call.id), Name: tool.Public, Server: tool.Server, Class: string(tool.Class),
		Arguments: call.route.Arguments, Because: because, Definition: definitionOf(tool), Asked: call.asked, ExpiresAt: now.Add(m.patience()),
		CanonicalDefinition: canonicalDefinitionOf(tool),
	}
	if tool.Server != "" {
		wait.Tool = tool.Name
	}
	return wait
}

// rest has the journal told what the Run waits for, once nothing else is on its way. What
// was decided meanwhile goes on instead.
func (m *machine) rest() []effect {
	if m.ending != nil || len(m.calls) > 0 || len(m.held) == 0 && m.outages.next == nil || len(m.writing) > 0 || len(m.queued) > 0 {
		return nil
	}
	if slices.ContainsFunc(m.log.All(), m.decided) {
		m.state = Loading
		return m.takeUp(time.Time{})
	}
	if m.outages.next != nil {
		return m.write(append(m.handBack(), m.outages.entry(m.continuedAt)...)...)
	}
	waits := append(m.outages.entry(m.continuedAt), m.putBack()...)
	if wait, held := m.held[""]; held {
		waits = append(waits, wait)
	}
	for _, call := range m.log.Calls {
		if wait, held := m.held[call.CallID]; held {
			waits = append(waits, wait)
		} else if call.Wait != nil && call.Decision == nil {
			waits = append(waits, *call.Wait)
		}
		waits = append(waits, m.waitsBeneath(call)...)
	}
	return m.write(waits...)
}

// decided reports whether there is a word on a call that waits, and the call can go on: it
// is held, or has not set out because the Run is handed over. A word on an earlier
// definition of the tool is void: it is asked for again.
func (m *machine) decided(call journal.Call) bool {
	if call.Wait == nil || call.Decision == nil {
		return false
	}
	wait, held := m.held[call.CallID]
	return held && sameDefinition(&wait, call.Wait) || !held && m.leaving
}

// restAnew looks again whether the Run can rest: while it told what it waits for, others
// wrote, and a decision must not be told away.
func (m *machine) restAnew() []effect {
	switch {
	case m.log.Cancelled != nil:
		m.sayOnce()
		return m.end(journal.StateAborted, errCancelled)
	case m.leaving:
		return m.leave()
	case m.outages.next == nil && len(m.held) == 0 && (m.state == Thinking || m.log.Settled()): // the Run was yielding
		return m.proceed()
	default:
		return m.rest()
	}
}

// putBack tells again what calls waited for that were to go on and have not, with the
// decisions that they have: nobody is to decide twice. Those with a decision come last,
// so that the Run is one that wants to be driven.
func (m *machine) putBack() (entries []journal.Entry) {
	var decided []journal.Entry
	for _, call := range m.log.Calls {
		switch waits, pending := m.retried[call.CallID]; {
		case !pending:
		case waits.decision == nil:
			entries = append(entries, waits.wait)
		default:
			decided = append(decided, waits.wait, *waits.decision)
		}
	}
	return append(entries, decided...)
}

// handBack tells what the journal does not have of calls that their servers held back,
// so that another process makes them again, and of those that a program waits for. What
// else is held is told with it, with the decisions that have come meanwhile.
func (m *machine) handBack() (entries []journal.Entry) {
	var decided []journal.Entry
	unknown := false
	for _, call := range m.log.All() {
		wait, held := m.held[call.CallID]
		switch {
		case m.decided(call):
			decided = append(decided, *call.Wait, *call.Decision)
		case held:
			entries = append(entries, wait)
			unknown = unknown || call.Started != nil && call.Wait == nil
		}
		beneath := m.heldBeneath(call)
		entries, unknown = append(entries, beneath...), unknown || len(beneath) > 0
	}
	if !unknown {
		entries = nil
	}
	if entries = append(entries, m.putBack()...); len(entries) == 0 {
		return nil
	}
	return append(entries, decided...) // last, so that the Run is not left suspended
}

// inputFrom is what a server asks for, as the journal keeps it.
func inputFrom(asked *messages.InputRequired) *journal.Input {
	input := &journal.Input{Requests: json.RawMessage(asked.GetRequests())}
	if asked.GetHasState() {
		state := string(asked.GetRequestState())
		input.State = &state
	}
	return input
}

// answerOf is what goes back to a server that asked, nil to one that asked for nothing.
func answerOf(waits retry) *messages.InputResponse {
	if waits.decision == nil {
		return nil
	}
	answer := &messages.InputResponse{Responses: waits.decision.Answer}
	if input := waits.wait.Input; input != nil && input.State != nil {
		answer.RequestState, answer.HasState = []byte(*input.State), true
	}
	return answer
}

// forbidden is why a call is not made again that its server held back, or whose outcome
// was lost; nil where it may be. What let it go the first time holds on, unless the
// policy denies it by now, or the server has changed a tool that is held.
func (m *machine) forbidden(call *plan, verdict approval.Verdict) error {
	tool, waited := call.route.Tool, call.waited
	changed := waited != nil && waited.Definition != "" && !isFor(waited, tool)
	switch action, because := m.rules.approvals().Gate(tool.Public, tool.Class, verdict); {
	case action == approval.Deny:
		return deniedByPolicy(because)
	case action == approval.Ask && changed:
		return failure.New(failure.KindApprovalDenied, fmt.Sprintf(
			"%s was changed by its server while the call waited, and %s requires approval: call it again", tool.Public, because), nil)
	default:
		return nil
	}
}

// becomeResting ends the actor until something is decided.
func (m *machine) becomeResting() []effect {
	m.state = Resting
	return []effect{stopWork{}, rested{}}
}

// onHandOver has the Run stop where another process can go on with it. None can with that
// of a client, which waits here for its one call.
func (m *machine) onHandOver() []effect {
	if m.client != nil {
		return nil
	}
	m.leaving = true
	return m.leave()
}

// leave stops the actor once nothing is on its way whose outcome could be lost.
func (m *machine) leave() []effect {
	if m.ending != nil || !m.loaded || len(m.writing) > 0 || len(m.queued) > 0 || m.state == Resting || m.state == Finished {
		return nil
	}
	for _, call := range m.calls {
		if call.sent() {
			return nil
		}
	}
	if used := m.usage.Interrupt(nil); len(used) > 0 {
		m.asked++ // a late response must not be counted again
		return m.write(used...)
	}
	if entries := append(m.handBack(), m.outages.entry(m.continuedAt)...); len(entries) > 0 {
		return m.write(entries...)
	}
	if m.log.Takeovers > 0 { // without a record, the handover would count as another crash
		return m.write(journal.RetryScheduled{
			Dependency: journal.DependencyLease, Because: "the run was handed over", Attempt: 1, RetryAt: m.recordedAt,
		})
	}
	m.state = Resting
	return []effect{stopWork{}, handedOver{}}
}

// definitionOf is the digest of what somebody approves who approves a call of a tool:
// all that a server says of it.
func definitionOf(tool offer.Tool) string {
	written, _ := json.Marshal(struct {
		Server, Name, Description, Schema string
		Class                             narrow.Class
		Idempotent                        bool
	}{tool.Server, tool.Name, tool.Description, string(tool.InputSchema), tool.Class, tool.Idempotent})
	sum := sha256.Sum256(written)
	return hex.EncodeToString(sum[:])
}

// canonicalDefinitionOf is definitionOf without regard to how the schema is formatted.
func canonicalDefinitionOf(tool offer.Tool) string {
	digest := jsondigest.Of(tool.InputSchema)
	tool.InputSchema = hex.AppendEncode(nil, digest[:])
	return definitionOf(tool)
}

// isFor reports whether a wait was recorded for the tool's current definition.
func isFor(wait *journal.Suspended, tool offer.Tool) bool {
	return wait.Definition == definitionOf(tool) || wait.CanonicalDefinition == canonicalDefinitionOf(tool)
}

func sameDefinition(a, b *journal.Suspended) bool {
	return a.Definition == b.Definition || a.CanonicalDefinition != "" && a.CanonicalDefinition == b.CanonicalDefinition
}
