package run

import (
	"bytes"
	"encoding/json"
	"os"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// In these orders of events, the records alone would give a call the wrong outcome. The simulation meets them only rarely.

func inputRequired() *messages.CallDone {
	return &messages.CallDone{Sent: true, InputRequired: &messages.InputRequired{Requests: []byte(`{}`)}}
}

func sessionReplaced() *messages.CallDone {
	return &messages.CallDone{Failure: messages.FailureOf(errCancelled), NewSession: "new"}
}

// awaitAppend completes the effects in order, up to an append with an entry of the given type. The caller completes that one.
func (w *world) awaitAppend(kind journal.Type) appendEntries {
	for {
		e := await[appendEntries](w)
		if slices.ContainsFunc(e.entries, func(entry journal.Entry) bool { return entry.Type() == kind }) {
			return e
		}
		w.complete(e)
	}
}

// logIn stores the record with which a login wakes a Run.
func (w *world) logIn() { w.appendExternal(journal.ChildChanged{Child: "run_1"}) }

func TestMachine_WriteClaimedAtTheDeadlineIsUnknown(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := requestedCall(t, "client__pay")
		started := *w.state().Started
		started.ClientTools = []journal.ClientTool{{Name: "pay", InputSchema: []byte(`{"type":"object"}`), Claimable: true}}
		w.journal[0].Entry = started
		w.restart()
		suspension := w.awaitAppend(journal.TypeSuspended)
		w.machine.onDeadline()
		w.take()
		w.complete(suspension)
		want := journal.OutcomeError
		if rapid.Bool().Draw(t, "claimed") {
			w.appendExternal(journal.CallClaimed{CallID: "c", Claimant: "client", ExpiresAt: w.now.Add(time.Minute)})
			want = journal.OutcomeUnknown
		}
		w.play()
		w.requireOutcome("c", want)
	})
}

// A wait would record that the call was not executed. That does no harm only for a read.
func TestMachine_RetryOfInterruptedWriteDoesNotWait(t *testing.T) {
	for tool, want := range map[string]journal.Outcome{"set": journal.OutcomeUnknown, "find": ""} {
		t.Run(tool, rapid.MakeCheck(func(t *rapid.T) {
			w := requestedCall(t, "a__"+tool)
			w.trustAnnotations = true
			w.restart()
			await[sendCall](w)
			w.restart()
			response := inputRequired()
			if rapid.Bool().Draw(t, "needs a login") {
				response = notSentBecause(errConsent)
			}
			w.answerCall(await[sendCall](w), response)
			w.play()
			w.requireOutcome("c", want)
		}))
	}
}

// The Run claims itself again if a login arrives while a listing fails for want of it. That is no crash, so the write is still
// known to be unsent.
func TestMachine_MessageStopsAWriteThatHasWaitedForTwoLogins(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := requestedCall(t, "a__set")
		w.restart()
		w.answerCall(await[sendCall](w), notSentBecause(errConsent))
		w.play()

		w.logIn()
		w.restart()
		listing := await[getCatalogue](w)
		w.logIn()
		w.machine.turn.onCatalogue(listing.requestID, nil, errConsent)
		w.take()
		w.answerCall(await[sendCall](w), notSentBecause(errConsent))
		w.play()

		w.appendExternal(journal.MessageReceived{Input: "Stop"})
		w.logIn()
		w.restart()
		await[askModel](w)
		if w.sent["c"] != 2 {
			t.Fatal("the write was sent again after the message")
		}
		w.requireOutcome("c", journal.OutcomeRefused)
	})
}

func TestMachine_EndsBeforeItHasRecordedAWait(t *testing.T) {
	task := &messages.ToolResult{Task: &messages.Task{Id: "task", InputRequests: []byte(`{}`)}}
	for name, test := range map[string]struct {
		// The server's response comes either before or after the Run starts to finish.
		before, after *messages.CallDone
		want          journal.Outcome
	}{
		"input":            {before: inputRequired(), want: journal.OutcomeError},
		"login":            {before: notSentBecause(errConsent), want: journal.OutcomeError},
		"late input":       {after: inputRequired(), want: journal.OutcomeError},
		"input for a task": {before: &messages.CallDone{Sent: true, Result: task}, want: journal.OutcomeUnknown},
	} {
		t.Run(name, rapid.MakeCheck(func(t *rapid.T) {
			w := newWorld(t)
			w.durable = true
			w.calls = []model.ToolCall{{ID: "x", Name: "a__find"}, {ID: "slow", Name: "a__find"}}
			w.restart()
			call := await[sendCall](w)
			await[sendCall](w)
			if test.before != nil {
				w.answerCall(call, test.before)
			}
			if rapid.Bool().Draw(t, "cancelled") {
				w.machine.onCancel()
			} else {
				w.machine.onDeadline()
			}
			w.take()
			if test.after != nil {
				w.answerCall(call, test.after)
			}
			w.play()
			w.requireOutcome("x", test.want)
			w.requireOutcome("slow", journal.OutcomeUnknown)
		}))
	}
}

func TestMachine_IsCancelledWhileItRecordsAnEarlyLogin(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := requestedCall(t, "a__set")
		w.restart()
		call := await[sendCall](w)
		w.logIn()
		w.answerCall(call, notSentBecause(errConsent))
		claim := w.awaitAppend(journal.TypeRunContinued)
		w.machine.onCancel()
		w.take()
		w.complete(claim)
		w.play()
		w.requireOutcome("c", journal.OutcomeError)
	})
}

func TestMachine_StoreStallsAfterAProgramHasExited(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(t)
		w.calls = []model.ToolCall{{ID: "p", Name: "run_code", Arguments: `{"code":"x"}`}}
		w.restart()
		await[runProgram](w)
		w.machine.programs.onCall("p", 1, "a__find", []byte(`{}`), nil)
		w.take()
		start := w.awaitAppend(journal.TypeToolCallStarted)
		w.machine.programs.onExit(programDone{callID: "p"})
		w.take()
		w.complete(await[armProgram](w))
		w.complete(start)
		w.play()
		w.requireOutcome("p/1", journal.OutcomeError)
		if w.sent["p/1"] > 0 {
			t.Fatal("the call was sent")
		}
	})
}

// The second login makes the Run claim itself again, which must not look like a crash in its records.
func TestMachine_RefusesUnsentWriteAfterTwoLoginsAndALostSession(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := requestedCall(t, "a__set")
		w.restart()
		w.answerCall(await[sendCall](w), notSentBecause(errConsent))
		w.play()
		w.logIn()
		w.restart()
		listing := await[getCatalogue](w)
		w.logIn()
		w.machine.turn.onCatalogue(listing.requestID, nil, errConsent)
		w.take()
		call := await[sendCall](w)
		state := w.state()
		if state.Continued != 3 || state.Call("c").Lost {
			t.Fatalf("the run has been claimed %d times, want 3; the call is lost: %t", state.Continued, state.Call("c").Lost)
		}
		w.answerCall(call, sessionReplaced())
		w.play()
		w.requireOutcome("c", journal.OutcomeRefused)
	})
}

// The machine of release 0.13.0 wrote the fixture, with trust_annotations. A crash interrupted the write "c", and its retry
// waits for a login.
func TestMachine_StoredInterruptedWriteStaysUnknownAfterALostSession(t *testing.T) {
	stored, err := os.ReadFile("testdata/interrupted-write-awaits-login.jsonl")
	if err != nil {
		t.Fatal(err)
	}
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(t)
		w.durable = true
		w.trustAnnotations = rapid.Bool().Draw(t, "still trusts")
		w.journal = nil
		for line := range bytes.Lines(stored) {
			var record journal.Record
			if err := json.Unmarshal(line, &record); err != nil {
				t.Fatal(err)
			}
			w.journal = append(w.journal, record)
		}
		w.logIn()
		w.restart()
		w.answerCall(await[sendCall](w), sessionReplaced())
		w.play()
		w.requireOutcome("c", journal.OutcomeUnknown)
	})
}

// A program is replayed because its sub-agent has finished. Another of its calls was approved just before, and is still held.
func TestMachine_ReplayReachesAHeldCallThatWasJustApproved(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(t)
		w.durable = true
		w.definition.CodeExecution.Approvals = spec.ApprovalsSuspend
		w.definition.Agents = []spec.Agent{{Name: "helper", Description: "d", Spec: &spec.Spec{}}}
		w.calls = []model.ToolCall{{ID: "p", Name: "run_code", Arguments: `{"code":"x"}`}}
		runCode := func() {
			await[runProgram](w)
			w.machine.programs.onCall("p", 1, "helper", []byte(`{"task":"help"}`), nil)
			w.machine.programs.onCall("p", 2, "a__drop", []byte(`{}`), nil)
			w.take()
		}
		w.restart()
		runCode()
		await[pollChild](w)
		w.machine.children.onPolled("p/1", runstore.ChildReport{}, nil)
		w.take()
		w.play()

		w.appendExternal(journal.ChildChanged{Child: runstore.ChildID("run_1", 1)})
		w.restart()
		await[pollChild](w)
		w.appendExternal(journal.Resumed{Reason: journal.ReasonApproval, CallID: "p/2", Approved: true})
		w.finishChild("p/1")
		runCode()
		if call := await[sendCall](w); call.callID != "p/2" {
			t.Fatalf("call %s was sent", call.callID)
		}
	})
}

// finishChild completes the poll of a sub-agent that has succeeded.
func (w *world) finishChild(callID string) {
	report := runstore.ChildReport{Outcome: []journal.Entry{journal.ToolCallFinished{Outcome: journal.OutcomeOK}}}
	w.machine.children.onPolled(callID, report, nil)
	w.take()
}
