package run

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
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
