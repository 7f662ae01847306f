package console_test

import (
	"testing"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/failure"
	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
)

func newBankWithSeries(t *testing.T) bank {
	t.Helper()
	b := newBank(t)
	rules := approval.Rules{Selectors: []string{"@destructive"}, Series: approval.Series{Tools: []string{"bank__pay"}}}
	testfail.On(t, b.runtime.Reload(nil, rules, loopback))
	return b
}

func TestSeries_IsShownAndEndedOnApprovalsAndTheRunsPage(t *testing.T) {
	b := newBankWithSeries(t)
	b.play("states.js", "giveSeriesOnApprovals")
	checkAccessible(t, b.page)
	b.play("states.js", "endSeriesOnBothPages")
	checkAccessible(t, b.page)
	b.checkCalled("pay", `{"order":1}`, `{"order":2}`, `{"order":3}`)
}

func TestSeries_SaysThatADenialStopsItsCalls(t *testing.T) {
	b := newBankWithSeries(t)
	b.play("states.js", "denyBeforeCoveredCall")
	b.checkCalled("pay", `{"order":1}`)
}

func TestSeries_SaysWhyACoveredCallWaitsAgain(t *testing.T) {
	b := newBankWithSeries(t)
	b.play("states.js", "endBeforeCoveredCall")
	b.checkCalled("pay", `{"order":1}`)
}

func TestQueue_IsOrderedByTheAgeOfItsWaits(t *testing.T) {
	newBank(t).play("states.js", "waitAgain")
}

func TestQueue_IsOrderedAcrossItsPages(t *testing.T) {
	newBank(t).play("queue.js", "waitAgainInLongQueue")
}

func TestQueue_KeepsACardThatAnOlderWaitHasPushedOut(t *testing.T) {
	newBank(t).play("queue.js", "pushCardOut")
}

func TestQueue_SaysWhenItCannotSortAllRuns(t *testing.T) {
	b := newBank(t)
	b.play("queue.js", "exceedLimit")
	checkAccessible(t, b.page)
}

func TestApprove_SaysThatAMessageHasPutTheCallOff(t *testing.T) {
	b := newBank(t)
	b.play("states.js", "approveBehindMessage")
	b.checkCalled("pay")
}

func TestTimeline_HasEveryFailedStep(t *testing.T) {
	s := newFixture(t)
	retry := func(because string) journal.Entry {
		return journal.RetryScheduled{Dependency: journal.DependencyModel, Because: because, Attempt: 1}
	}
	continued := journal.RunContinued{Owner: "other"}
	failed := func(message string) journal.Entry {
		return journal.RunFinished{State: journal.StateFailed, Error: &journal.Error{Kind: failure.KindModelError, Message: message}}
	}
	s.record("run_retried", retry("HTTP 429"), continued, retry("HTTP 503"), continued, failed("HTTP 400"))
	s.record("run_refused", journal.ModelCallFinished{Turn: 1, Model: "small", Refusal: "Not this topic"}, failed("No output"))
	scenario(t, s.signIn("root", drive.Look{}), "states.js", "readFailedSteps", nil, nil)
}
