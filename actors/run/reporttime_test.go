package run

import (
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/core/behaviour"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

const reportDeadline = 10 * time.Minute

// reportingWorld starts a durable Run with wrap_up, whose first response has the given calls.
func reportingWorld(t *rapid.T, calls ...model.ToolCall) *world {
	w := newWorld(t)
	w.durable = true
	w.definition.Limits.WrapUp = true
	w.definition.Limits.Deadline = reportDeadline
	w.definition.AskUser = true
	w.definition.Agents = []spec.Agent{{Name: "helper", Description: "d", Spec: &spec.Spec{}}}
	w.journal[0].Entry = journal.RunStarted{Spec: "s", Input: "go", Guard: behaviour.Current, Owner: "p"}
	w.calls = calls
	w.restart()
	return w
}

// errLongOutage asks for a retry after the Run's deadline.
var errLongOutage = failure.New(failure.KindMcpServerUnreachable, "down", backoff.Hint{After: time.Hour})

// requireReport plays the Run to its end while its servers are down. Their tool lists may still be cached.
func (w *world) requireReport(hasLists bool) {
	const maxEvents = 1000
	for n := 0; w.machine.state != stateFinished; n++ {
		if n > maxEvents {
			w.t.Fatal("the run retries without waiting")
		}
		if w.stopped {
			if retry := w.state().Retry; retry != nil {
				w.setTime(retry.RetryAt)
			}
			w.restart()
		}
		w.completeDuringOutage(w.next(), hasLists)
	}
	if end := w.state().Finished; end.Text != "done" || end.State != journal.StateFailed {
		w.t.Fatalf("the run ended without a report: %+v", end.Error)
	}
}

func (w *world) completeDuringOutage(one effect, hasLists bool) {
	switch e := one.(type) {
	case getCatalogue:
		if hasLists {
			w.complete(e)
			return
		}
		w.machine.turn.onCatalogue(e.requestID, nil, errLongOutage)
		w.take()
	case sendCall:
		w.answerCall(e, notSentBecause(errLongOutage))
	case pollChild:
		w.finishChild(e.Call.CallID)
	default:
		w.complete(e)
	}
}

func TestWrapUp_ServerIsDownWhenASubAgentFinishes(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := reportingWorld(t, model.ToolCall{ID: "c", Name: "helper", Arguments: `{"task":"help"}`})
		await[pollChild](w)
		w.restart()
		w.requireReport(false)
		w.requireOutcome("c", journal.OutcomeOK)
	})
}

func TestWrapUp_ServerIsDownWhenTheUserAnswers(t *testing.T) {
	for name, want := range map[string]journal.Outcome{"ask_user": journal.OutcomeOK, "a__find": journal.OutcomeError} {
		t.Run(name, rapid.MakeCheck(func(t *rapid.T) {
			w := reportingWorld(t, model.ToolCall{ID: "c", Name: name, Arguments: `{"question":"?"}`})
			hasLists := false
			if name == "a__find" {
				w.answerCall(await[sendCall](w), inputRequired())
				hasLists = rapid.Bool().Draw(t, "cached lists")
			}
			w.play()
			w.appendExternal(journal.Resumed{Reason: journal.ReasonInput, CallID: "c", Approved: true, Answer: []byte(`{}`)})
			w.requireReport(hasLists)
			w.requireOutcome("c", want)
		}))
	}
}

// The report calls no tool, so the user need not log in to a server to get it.
func TestWrapUp_DoesNotWaitForALogin(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := reportingWorld(t, model.ToolCall{ID: "c", Name: "a__find"})
		w.complete(await[sendCall](w))
		await[getCatalogue](w)
		w.setTime(w.now.Add(reportDeadline - time.Second))
		w.restart()
		for w.machine.state != stateFinished && !w.stopped {
			switch e := w.next().(type) {
			case getCatalogue:
				w.machine.turn.onCatalogue(e.requestID, nil, errConsent)
				w.take()
			default:
				w.complete(e)
			}
		}
		if end := w.state().Finished; end == nil || end.Text != "done" {
			t.Fatalf("the run has no report: %+v", end)
		}
	})
}

func TestWrapUp_ListingFailsJustAfterTheTimeForTheReport(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := reportingWorld(t, model.ToolCall{ID: "c", Name: "a__find"})
		w.complete(await[sendCall](w))
		listing := await[getCatalogue](w)
		w.setTime(w.now.Add(reportDeadline - 20*time.Second))
		w.completeDuringOutage(listing, false)
		w.requireReport(false)
	})
}

// The pool is full at the time for the report, and then has room. If the Run gave up on the first write, the second would
// run without it.
func TestWrapUp_WritesOutlastABrieflyFullPool(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := reportingWorld(t, model.ToolCall{ID: "write", Name: "a__set"}, model.ToolCall{ID: "commit", Name: "a__set"})
		w.setTime(w.machine.timePlan().ReportAt())
		w.answerCall(await[sendCall](w), notSentBecause(errFull))
		w.play()
		w.requireOutcome("write", journal.OutcomeOK)
		w.requireOutcome("commit", journal.OutcomeOK)
		w.requireReport(true)
	})
}
