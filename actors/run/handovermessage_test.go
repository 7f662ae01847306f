package run

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/internal/core/stale"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// A message arrives just before a question's wait is recorded, and the process then shuts down. If the handover left the Run
// suspended, the message would wait behind a question to its own sender.
func TestMachine_HandoverEndsAQuestionThatAMessageHasOvertaken(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(t)
		w.durable = true
		w.definition.AskUser = true
		w.calls = []model.ToolCall{
			{ID: "q", Name: "ask_user", Arguments: `{"question":"?"}`},
			{ID: "f", Name: "a__find", Arguments: "{}"},
		}
		w.restart()
		read := await[sendCall](w)
		for len(w.pending) > 0 {
			w.complete(w.next())
		}
		w.appendExternal(journal.MessageReceived{Input: "never mind"})
		w.machine.journal.onCancelRequested()
		w.take()
		w.complete(await[readRecords](w))
		w.machine.waits.onHandOver()
		w.complete(read)
		w.play()
		if w.state().Resting {
			t.Fatal("the Run is suspended with an unread message")
		}
		w.restart()
		await[askModel](w)
		w.requireOutcome("q", journal.OutcomeRefused)
	})
}

// A sub-agent asks the user to connect a server, after the user has sent a message. Its root also has a task to poll, so the
// suspension would start with a retry.
func TestMachine_MessageEndsASubAgentsQuestionBesideARetry(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(t)
		w.durable = true
		w.definition.CallOrder = spec.CallOrderNone
		w.definition.Agents = []spec.Agent{{Name: "helper", Description: "d", Spec: &spec.Spec{Name: "helper"}}}
		w.calls = []model.ToolCall{
			{ID: "f", Name: "a__find", Arguments: "{}"},
			{ID: "h", Name: "helper", Arguments: `{"task":"help"}`},
		}
		w.restart()
		for hasPolled := false; !hasPolled || len(w.pending) > 0; {
			switch e := w.next().(type) {
			case sendCall:
				w.answerCall(e, &messages.CallDone{Sent: true, Result: &messages.ToolResult{Task: &messages.Task{Id: "t"}}})
			case pollChild:
				if hasPolled {
					continue
				}
				hasPolled = true
				w.appendExternal(journal.MessageReceived{Input: "never mind"})
				connect := journal.Suspended{
					Reason:    journal.ReasonAuthorization,
					CallID:    "h",
					Name:      "connect_server",
					Deniable:  true,
					Origin:    journal.Origin{RunID: e.ID(), CallID: "c", Seq: 4},
					ExpiresAt: w.now.Add(waitTimeout),
				}
				w.machine.children.onPolled("h", runstore.ChildReport{Waits: []journal.Suspended{connect}, Quiet: true}, nil)
				w.take()
			default:
				w.complete(e)
			}
		}
		if end := w.state().Call("h").Decision; end == nil || end.Rule != stale.ByMessage {
			t.Fatalf("the message has not ended the question, whose decision is %+v", end)
		}
	})
}
