package run

import (
	"context"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/internal/core/stale"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
)

// This file has the invariants of a quiet day. Stop and messages are ordinary actions, so in a case without faults they must not
// make a write unknown, fail a call or a Run, or leave a message unread.

// simGrace is how long Stop must let a write continue after it was sent.
const simGrace = 5 * time.Second

// wantsToStop reports whether the user presses Stop now. Stop ends the case, so it is rare, except while a write is in flight.
func (s *simulation) wantsToStop() bool {
	hasWriteInFlight := slices.ContainsFunc(s.runs, func(r *simRun) bool {
		return slices.ContainsFunc(r.seemInFlight(), r.isServersWrite)
	})
	switch {
	case !hasWriteInFlight:
		return s.sometimes(useStop, 600)
	case s.isFaultless:
		return s.sometimes(useStop, 20)
	default:
		return s.sometimes(useStop, 100)
	}
}

func (r *simRun) isServersWrite(call *callTruth) bool {
	return r.state.Call(call.id).Started.Server != "" && !call.isRead()
}

// isStopped reports whether the user's Stop has reached the Run's journal.
func (r *simRun) isStopped() bool { return r.wasStopped && r.state.Cancelled != nil }

// sendMessage stores a steering message together with the ends of the waits that it causes, as package conversation does.
func (r *simRun) sendMessage(input string) {
	now := time.Now()
	entries := append(runstore.EndsByMessage(&r.state, now), journal.MessageReceived{Input: input})
	must(r.Append(context.Background(), r.id, r.state.Seq, runstore.Numbered(r.id, r.state.Seq, now, entries...)))
	r.checkMessageIsNotStuck()
}

// checkMessageIsNotStuck checks that the root is not suspended with an unread message, if it only waits for that message's sender.
func (r *simRun) checkMessageIsNotStuck() {
	hasUnread := r.messages.stored > r.messages.read
	waiting := r.state.Waiting()
	if r.id != simRoot || !hasUnread || !r.state.Resting || r.state.Wait != nil || r.state.Cancelled != nil || len(waiting) == 0 {
		return
	}
	for _, call := range waiting {
		isQuestion := call.Wait.Name == "ask_user" && call.Wait.Reason == journal.ReasonInput
		asksSender := isQuestion || call.Wait.Deniable
		if !asksSender || call.Wait.Expired(time.Now()) {
			return
		}
	}
	violate("a message waits behind a question to its sender", "%s %s", r.id, waiting[0].CallID)
}

// checkCancelAtServer checks a call that the actor cancels although its server may have received it. This holds with faults too.
func (a *simActor) checkCancelAtServer(attempt *simAttempt) {
	truth := a.truth(attempt.callID)
	isYoung := time.Since(attempt.sentAt) < simGrace
	isStopping := a.m.ending != nil && a.m.ending.State == journal.StateAborted
	if isStopping && isYoung && !attempt.hasResponse && !truth.isRead() {
		a.violateUnlessExcused(writeCutShort, truth)
	}
}

// checkQuietOutcome checks the outcome of a call in a case without faults.
func (r *simRun) checkQuietOutcome(truth *callTruth) {
	_, isWrite := r.state.Call(truth.id).Write()
	switch outcome := truth.outcome; {
	case outcome.Outcome == journal.OutcomeOK, outcome.Rule == stale.ByMessage:
	case outcome.Outcome == journal.OutcomeUnknown && isWrite:
		r.violateUnlessExcused(writeUnknownWithoutFault, truth)
	default:
		r.violateUnlessExcused(failedWithoutFault, truth)
	}
}
