package run

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// heldAtOnce is a Run whose program waits for three calls, of which the first is approved;
// it is taken up, and its program runs again and has asked for the first.
func heldAtOnce(t *rapid.T) *world {
	w := newWorld(t)
	w.definition.CodeExecution.Approvals, w.durable = "suspend", true
	w.others(journal.TurnStarted{Turn: 1})
	w.others(journal.ModelCallFinished{Turn: 1, ToolCalls: []journal.RequestedCall{{CallID: "p", Name: "run_code", Arguments: `{"code":"at once"}`}}})
	w.others(journal.ToolCallStarted{CallID: "p", Name: "run_code", Arguments: []byte(`{"code":"at once"}`)})
	for _, id := range []string{"p/1", "p/2", "p/3"} {
		w.others(journal.Suspended{Reason: journal.ReasonApproval, CallID: id, ParentCallID: "p", Name: "a__drop", Arguments: []byte(`{}`), ExpiresAt: w.now.Add(patience)})
	}
	w.others(journal.Resumed{Reason: journal.ReasonApproval, CallID: "p/1", Approved: true, By: "ann"})
	w.incarnate()
	for len(w.programs) == 0 {
		one := w.pending[0]
		w.pending = w.pending[1:]
		if e, asks := one.(getCatalogue); asks {
			w.take(w.machine.turn.onCatalogue(e.requestID, w.theList(), nil, w.now))
			continue
		}
		w.take(w.bringBack(one))
	}
	w.take(w.machine.programs.onCall("p", 1, "a__drop", []byte(`{}`)))
	return w
}

// A word on a call that comes while its program runs again is not slept over, although the
// program is ended before it has asked for that call.
func TestADecisionWhileAProgramRunsAgainCounts(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := heldAtOnce(t)
		w.take(w.machine.programs.onCall("p", 2, "a__drop", []byte(`{}`)))
		w.others(journal.Resumed{Reason: journal.ReasonApproval, CallID: "p/3", Approved: true, By: "bob"})
		for !w.rests && w.machine.log.Continued < 2 {
			one := w.pending[0]
			w.pending = w.pending[1:]
			w.take(w.bringBack(one))
		}
	})
}

// A call that is approved and has not set out when its Run is handed over is made by whoever
// takes the Run up, although another call waits.
func TestAnApprovedCallIsNotSleptOverWhenItsRunIsHandedOver(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(t)
		w.durable = true
		w.others(journal.TurnStarted{Turn: 1})
		w.others(journal.ModelCallFinished{Turn: 1, ToolCalls: []journal.RequestedCall{{CallID: "f", Name: "a__find"}, {CallID: "d", Name: "a__drop"}}})
		w.others(journal.Suspended{Reason: journal.ReasonApproval, CallID: "d", Name: "a__drop", ExpiresAt: w.now.Add(patience)})
		w.others(journal.Resumed{Reason: journal.ReasonApproval, CallID: "d", Approved: true, By: "ann"})
		w.incarnate()
		for !w.rests {
			one := w.pending[0]
			w.pending = w.pending[1:]
			switch e := one.(type) {
			case getCatalogue:
				w.take(w.machine.turn.onCatalogue(e.requestID, w.theList(), nil, w.now))
			case prepareCall:
				if e.purpose.callID == "f" { // the other one takes longer
					w.take(w.machine.calls.onPrepared("f", &messages.Target{}, approval.Verdict{}, nil, w.now))
				}
			case sendCall:
				w.take(w.machine.waits.onHandOver())
				w.take(w.machine.calls.onPrepared("d", &messages.Target{}, approval.Verdict{}, nil, w.now))
				w.take(w.machine.calls.onCallDone(&messages.CallDone{CallId: e.callID, Sent: true, InputRequired: &messages.InputRequired{Requests: []byte(`{}`)}}, w.now))
			default:
				w.take(w.bringBack(one))
			}
		}
	})
}

// A call that waited when its program was lost was not on its way, and is not told so.
func TestWhatALostProgramWaitedForWasNotMade(t *testing.T) {
	started := &journal.ToolCallStarted{CallID: "p/1", ParentCallID: "p", Name: "a__drop"}
	entries := interruptedProgram(journal.Call{CallID: "p", Started: &journal.ToolCallStarted{Name: "run_code"}, Nested: []journal.Call{
		{CallID: "p/1", ParentCallID: "p", Started: started}, {CallID: "p/2", ParentCallID: "p", Wait: &journal.Suspended{}},
	}})
	for i, want := range []struct {
		id      string
		outcome journal.Outcome
		kind    failure.Kind
	}{
		{"p/1", journal.OutcomeUnknown, failure.KindOutcomeUnknown},
		{"p/2", journal.OutcomeRefused, failure.KindCancelled},
		{"p", journal.OutcomeUnknown, failure.KindOutcomeUnknown},
	} {
		if got := entries[i].(journal.ToolCallFinished); got.CallID != want.id || got.Outcome != want.outcome || got.Error.Kind != want.kind {
			t.Errorf("%+v %+v", got, got.Error)
		}
	}
}
