package run

import (
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// rejectionText is the issuer's part of errRejectedClient.
const rejectionText = "invalid_client"

var errRejectedClient = failure.New(failure.KindAuthorizationRequired, "the token endpoint returned 401 ("+rejectionText+")", nil)

// useClientGrant gives the server "a" a grant that has no user.
func (w *world) useClientGrant() {
	grant := rapid.SampledFrom([]string{spec.GrantClientCredentials, spec.GrantJWTBearer}).Draw(w.t, "grant")
	w.definition.MCPServers[0].OAuth = &spec.OAuth{Grant: grant}
}

// rejectClient fails the next listing of the server "a", which is the first, or the next call.
func (w *world) rejectClient(inListing bool) {
	if !inListing {
		w.answerCall(await[sendCall](w), notSentBecause(errRejectedClient))
		return
	}
	w.machine.turn.onCatalogue(await[getCatalogue](w).requestID, nil, errRejectedClient)
	w.take()
}

// requireRetry completes the effects up to a recorded retry that quotes the issuer, and then restarts the Run.
func (w *world) requireRetry() {
	w.complete(w.awaitAppend(journal.TypeRetryScheduled))
	retry := w.state().Retry
	if retry == nil || !strings.Contains(retry.Because, rejectionText) || w.state().Call("c").Finished != nil {
		w.t.Fatalf("the run has the retry %+v, and the call %+v", retry, w.state().Call("c"))
	}
	w.setTime(retry.RetryAt)
	w.restart()
}

func TestRejectedClient_KeepsAnApprovalAnAnswerOrATask(t *testing.T) {
	task := &messages.CallDone{Sent: true, Result: &messages.ToolResult{Task: &messages.Task{Id: "task"}}}
	for name, start := range map[string]func(*rapid.T) *world{
		"approval": func(t *rapid.T) *world {
			w := requestedCall(t, "a__drop")
			w.restart()
			w.play()
			w.appendExternal(journal.Resumed{Reason: journal.ReasonApproval, CallID: "c", Approved: true})
			return w
		},
		"answer": func(t *rapid.T) *world {
			w := requestedCall(t, "a__set")
			w.restart()
			w.answerCall(await[sendCall](w), inputRequired())
			w.play()
			w.appendExternal(journal.Resumed{Reason: journal.ReasonInput, CallID: "c", Answer: []byte(`{}`)})
			return w
		},
		"task": func(t *rapid.T) *world {
			w := requestedCall(t, "a__set")
			w.restart()
			w.answerCall(await[sendCall](w), task)
			w.complete(w.awaitAppend(journal.TypeRetryScheduled))
			w.setTime(w.state().Retry.RetryAt)
			return w
		},
	} {
		t.Run(name, rapid.MakeCheck(func(t *rapid.T) {
			w := start(t)
			w.useClientGrant()
			w.definition.MCPServers[0].Optional = rapid.Bool().Draw(t, "optional")
			w.restart()
			for range 2 {
				w.rejectClient(rapid.Bool().Draw(t, "in the listing"))
				w.requireRetry()
			}
			w.play()
			w.requireOutcome("c", journal.OutcomeOK)
		}))
	}
}

// The call is for the server "b", and the rejected client is that of "a".
func TestRejectedClient_KeepsAnAnswerForAnotherServer(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := requestedCall(t, "b__set")
		w.restart()
		w.answerCall(await[sendCall](w), inputRequired())
		w.play()
		w.appendExternal(journal.Resumed{Reason: journal.ReasonInput, CallID: "c", Answer: []byte(`{}`)})
		w.useClientGrant()
		isOptional := rapid.Bool().Draw(t, "optional")
		w.definition.MCPServers[0].Optional = isOptional
		w.restart()
		w.rejectClient(true)
		if !isOptional {
			w.requireRetry()
		}
		w.play()
		w.requireOutcome("c", journal.OutcomeOK)
	})
}

func TestRejectedClient_FailsOtherCallsWithoutARetry(t *testing.T) {
	for name, test := range map[string]struct {
		tool string
		// before takes the Run from the model's request for the call to a stop.
		before    func(*world)
		inListing bool
		want      journal.Outcome
	}{
		"a new call": {tool: "set", before: func(*world) {}, want: journal.OutcomeError},
		"a write that a crash has interrupted": {tool: "set", want: journal.OutcomeUnknown, before: func(w *world) {
			await[sendCall](w)
		}},
		"the listing for such a write": {tool: "set", inListing: true, want: journal.OutcomeUnknown, before: func(w *world) {
			await[sendCall](w)
		}},
		"the listing for a postponed call": {tool: "set", inListing: true, want: journal.OutcomeError, before: func(w *world) {
			w.answerCall(await[sendCall](w), notSentBecause(errUnreachable))
			w.complete(w.awaitAppend(journal.TypeRetryScheduled))
		}},
		"the listing for a denied call": {tool: "drop", inListing: true, want: journal.OutcomeRefused, before: func(w *world) {
			w.play()
			w.appendExternal(journal.Resumed{Reason: journal.ReasonApproval, CallID: "c"})
		}},
	} {
		t.Run(name, rapid.MakeCheck(func(t *rapid.T) {
			w := requestedCall(t, "a__"+test.tool)
			w.useClientGrant()
			w.trustAnnotations = true
			w.restart()
			test.before(w)
			w.restart()
			started := w.now
			w.rejectClient(test.inListing)
			w.play()
			w.requireOutcome("c", test.want)
			end := w.state().Finished
			if end == nil || end.ServerRejected != test.inListing || !w.now.Equal(started) {
				t.Fatalf("after %v, the run has the end %+v", w.now.Sub(started), end)
			}
		}))
	}
}

// The router repeats a write whose node was lost, but by then the lease that the call names has expired.
func TestRejectedClient_LateRepeatIsSentAgainOrUnknown(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := requestedCall(t, "a__set")
		w.useClientGrant()
		w.trustAnnotations = true
		w.restart()
		w.answerCall(await[sendCall](w), toolcall.AfterRepeat(&messages.CallTool{}, notSentBecause(errLease)))
		want := journal.OutcomeOK
		if rapid.Bool().Draw(t, "rejected") {
			w.rejectClient(false)
			want = journal.OutcomeUnknown
		}
		w.play()
		w.requireOutcome("c", want)
	})
}

// A node of release 0.14 passes on the failure of a repeat, and marks it as sent.
func TestRejectedClient_WriteThatAnEarlierReleaseSentIsUnknown(t *testing.T) {
	for tool, want := range map[string]journal.Outcome{"a__set": journal.OutcomeUnknown, "a__find": journal.OutcomeError} {
		t.Run(tool, rapid.MakeCheck(func(t *rapid.T) {
			w := requestedCall(t, tool)
			w.useClientGrant()
			w.trustAnnotations = true
			w.restart()
			w.answerCall(await[sendCall](w), &messages.CallDone{Sent: true, Failure: messages.FailureOf(errRejectedClient)})
			w.play()
			w.requireOutcome("c", want)
		}))
	}
}

func TestRejectedClient_ResultThatDemandsATokenFailsOnlyItsCall(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := requestedCall(t, "a__set")
		w.useClientGrant()
		w.restart()
		result := &messages.ToolResult{IsError: true, Login: &messages.Login{Failure: messages.FailureOf(errRejectedClient)}}
		w.answerCall(await[sendCall](w), &messages.CallDone{Sent: true, Result: result})
		w.complete(w.awaitAppend(journal.TypeToolCallFinished))
		if got := w.state().Call("c").Finished; !strings.Contains(got.Result, rejectionText) {
			t.Fatalf("the call has the outcome %+v", got)
		}
		w.play()
		if end := w.state().Finished; end == nil || end.State != journal.StateCompleted {
			t.Fatalf("the run has the end %+v", end)
		}
	})
}

func TestRejectedClient_ProgramGetsTheUsualError(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(t)
		w.durable = true
		w.useClientGrant()
		w.calls = []model.ToolCall{{ID: "p", Name: "run_code", Arguments: `{"code":"x"}`}}
		w.restart()
		await[runProgram](w)
		w.machine.programs.onCall("p", 1, "a__set", []byte(`{}`), nil)
		w.take()
		w.rejectClient(false)
		w.complete(w.awaitAppend(journal.TypeToolCallFinished))
		if got := w.state().Call("p/1").Finished; kindOf(got.Error) != failure.KindAuthorizationRequired || got.Result != errRejectedClient.Error() {
			t.Fatalf("got %+v", got)
		}
	})
}

// Earlier releases suspended the Run for a login. It has no retry that would continue it, so it has to be resumed.
func TestRejectedClient_StoredWaitEndsWhenTheRunIsResumed(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		inListing := rapid.Bool().Draw(t, "in the listing")
		w := requestedCall(t, "a__set")
		w.restart()
		w.rejectClient(inListing) // without the grant, this records the same wait
		w.play()
		if state := w.state(); !state.Resting || !awaitsAuthorization(state) || state.Retry != nil {
			t.Fatalf("the run does not wait for a login: %+v", state)
		}
		w.useClientGrant()
		w.restart()
		isRepaired := rapid.Bool().Draw(t, "repaired")
		if !isRepaired {
			w.rejectClient(true)
		}
		w.play()
		if end := w.state().Finished; end == nil || (end.State == journal.StateCompleted) != isRepaired {
			t.Fatalf("the run has the end %+v", end)
		}
	})
}

func TestRejectedClient_UsersGrantsStillWait(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := requestedCall(t, "a__set")
		grant := rapid.SampledFrom([]string{spec.GrantAuthorizationCode, spec.GrantTokenExchange}).Draw(t, "grant")
		w.definition.MCPServers[0].OAuth = &spec.OAuth{Grant: grant}
		w.restart()
		w.rejectClient(rapid.Bool().Draw(t, "in the listing"))
		w.play()
		if state := w.state(); !state.Resting || !awaitsAuthorization(state) {
			t.Fatalf("the run does not wait for a login: %+v", state)
		}
	})
}
