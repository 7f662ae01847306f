package journal_test

import (
	"encoding/json"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/journal"
)

// suspendedRun requests three calls, executes one, and suspends for approval of the other two.
func suspendedRun() []journal.Entry {
	expires := time.Date(2026, 1, 3, 3, 4, 5, 0, time.UTC)
	return []journal.Entry{
		journal.RunStarted{Spec: "s", Input: "in"},
		journal.TurnStarted{Turn: 1},
		journal.ModelCallFinished{Turn: 1, ToolCalls: []journal.RequestedCall{{CallID: "a"}, {CallID: "b"}, {CallID: "c"}}},
		journal.ToolCallStarted{CallID: "b", Arguments: json.RawMessage(`{}`)},
		journal.ToolCallFinished{CallID: "b", Outcome: journal.OutcomeOK, Result: "free"},
		journal.Suspended{Reason: journal.ReasonApproval, CallID: "a", Definition: "d", ExpiresAt: expires},
		journal.Suspended{Reason: journal.ReasonApproval, CallID: "c", Definition: "d", ExpiresAt: expires.Add(time.Hour)},
	}
}

func approve(id string) journal.Entry {
	return journal.Resumed{Reason: journal.ReasonApproval, CallID: id, Approved: true, By: "ann"}
}

func TestFold_KeepsRequestOrderAcrossSuspensions(t *testing.T) {
	entries := append(suspendedRun(), approve("c"), journal.RunContinued{Owner: "p"},
		journal.ToolCallStarted{CallID: "c"}, journal.ToolCallFinished{CallID: "c", Outcome: journal.OutcomeOK, Result: "approved"},
		journal.Suspended{Reason: journal.ReasonApproval, CallID: "a"},
		journal.Resumed{Reason: journal.ReasonApproval, CallID: "a", By: "ann"}, journal.RunContinued{Owner: "q"},
		journal.ToolCallFinished{CallID: "a", Outcome: journal.OutcomeRefused, Result: "denied"})
	state, err := journal.Fold(slices.Values(numbered(entries...)))
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, message := range state.Conversation[2:] {
		got = append(got, message.CallID+" "+message.Text)
	}
	if want := []string{"a denied", "b free", "c approved"}; !slices.Equal(got, want) || state.Continued != 2 || len(state.Waiting()) > 0 {
		t.Errorf("got %q, continued %d times, waiting %v", got, state.Continued, state.Waiting())
	}
}

// The deadline excludes time in the queue, but not time during which the Run's owner was dead.
func TestDeadline_ExcludesQueueTime(t *testing.T) {
	for name, test := range map[string]struct {
		owner string
		want  time.Duration
	}{
		"admitted":                  {want: time.Hour},
		"started by a dead process": {owner: "p"},
	} {
		records := numbered(journal.RunStarted{Owner: test.owner}, journal.RunContinued{Owner: "q"}, journal.RunContinued{Owner: "r"})
		began := records[0].At
		records[1].At, records[2].At = began.Add(time.Hour), began.Add(3*time.Hour)
		state, err := journal.Fold(slices.Values(records))
		if err != nil || state.Rested != test.want || !state.Deadline(time.Minute).Equal(began.Add(test.want+time.Minute)) {
			t.Errorf("%s: Rested = %s (%v)", name, state.Rested, err)
		}
	}
}

func TestDeadline_ExcludesSuspendedTime(t *testing.T) {
	records := numbered(append(suspendedRun(), approve("a"), journal.RunContinued{}, approve("c"))...)
	began := records[0].At
	for i := range records[7:] {
		records[7+i].At = began.Add(time.Duration(i+1) * time.Hour)
	}
	state, err := journal.Fold(slices.Values(records))
	if err != nil || state.Rested != 2*time.Hour || !state.Deadline(time.Minute).Equal(began.Add(2*time.Hour+time.Minute)) {
		t.Errorf("Rested = %s, Deadline = %s (%v)", state.Rested, state.Deadline(time.Minute), err)
	}
	first := records[5].Entry.(journal.Suspended).ExpiresAt
	resting, _ := journal.Fold(slices.Values(records[:7]))
	if early, late := resting.Expired(first.Add(-1)), resting.Expired(first); early != nil || late == nil || late.CallID != "a" {
		t.Errorf("Expired = %v before the expiry and %v at it", early, late)
	}
}

func TestFold_RejectsInconsistentSuspensionRecords(t *testing.T) {
	waiting := suspendedRun()
	for name, more := range map[string][]journal.Entry{
		"start without a decision": {journal.RunContinued{}, journal.ToolCallStarted{CallID: "a"}},
		"start after a denial": {
			journal.Resumed{Reason: journal.ReasonApproval, CallID: "a"}, journal.RunContinued{}, journal.ToolCallStarted{CallID: "a"},
		},
		"start while suspended":             {journal.ToolCallStarted{CallID: "a"}},
		"two decisions on one call":         {approve("a"), approve("a")},
		"decision on a call without a wait": {approve("b")},
		"decision on an unknown call":       {approve("z")},
		"decision with another reason":      {journal.Resumed{Reason: journal.ReasonInput, CallID: "a"}},
		"wait of a finished call":           {journal.Suspended{Reason: journal.ReasonApproval, CallID: "b"}},
		"wait of an unknown call":           {journal.Suspended{Reason: journal.ReasonApproval, CallID: "z"}},
		"a wait for approval of no call":    {journal.Suspended{Reason: journal.ReasonApproval}},
		"input before a start":              {journal.Suspended{Reason: journal.ReasonInput, CallID: "a"}},
		"cancelled twice":                   {journal.CancelRequested{}, journal.CancelRequested{}},
		"a decision after the end": {
			journal.ToolCallFinished{CallID: "a", Outcome: journal.OutcomeRefused}, journal.ToolCallFinished{CallID: "c", Outcome: journal.OutcomeRefused},
			journal.RunFinished{State: journal.StateAbandoned}, approve("a"),
		},
	} {
		entries := append(slices.Clone(waiting), more...)
		_, err := journal.Fold(slices.Values(numbered(entries...)))
		var contradiction *journal.Contradiction
		if !errors.As(err, &contradiction) || contradiction.Seq != int64(len(entries)) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestSettle_MarksSuspendedCallsNotExecuted(t *testing.T) {
	entries := append(suspendedRun(), approve("c"), journal.RunContinued{}, journal.ToolCallStarted{CallID: "c"},
		journal.Suspended{Reason: journal.ReasonInput, CallID: "c", Input: &journal.Input{Requests: json.RawMessage(`{}`)}})
	state, err := journal.Fold(slices.Values(numbered(entries...)))
	if err != nil {
		t.Fatal(err)
	}
	var outcomes []journal.Outcome
	for _, entry := range journal.Settle(state, journal.RunFinished{State: journal.StateAbandoned}) {
		if finished, ok := entry.(journal.ToolCallFinished); ok {
			outcomes = append(outcomes, finished.Outcome)
		}
	}
	if want := []journal.Outcome{journal.OutcomeRefused, journal.OutcomeError}; !slices.Equal(outcomes, want) {
		t.Errorf("the outcomes are %v, want %v", outcomes, want)
	}
}

func TestStanding_After(t *testing.T) {
	waiting := numbered(suspendedRun()...)
	expires := waiting[5].Entry.(journal.Suspended).ExpiresAt
	suspended := journal.Standing{Status: journal.StatusSuspended, Reason: journal.ReasonApproval, ExpiresAt: expires}
	owned := journal.Standing{Status: journal.StatusRunning, Owner: "p"}
	for name, test := range map[string]struct {
		before  journal.Standing
		entries []journal.Entry
		want    journal.Standing
		changed bool
	}{
		"admitted":     {entries: []journal.Entry{journal.RunStarted{}}, want: journal.Standing{Status: journal.StatusRunning}, changed: true},
		"started":      {entries: []journal.Entry{journal.RunStarted{Owner: "p"}}, want: owned, changed: true},
		"at work":      {before: owned, entries: []journal.Entry{journal.TurnStarted{}}, want: owned},
		"suspended":    {before: owned, entries: suspendedRun()[4:], want: suspended, changed: true},
		"the earliest": {before: owned, entries: []journal.Entry{suspendedRun()[6], suspendedRun()[5]}, want: suspended, changed: true},
		"decided":      {before: suspended, entries: []journal.Entry{approve("a")}, want: journal.Standing{Status: journal.StatusRunning}, changed: true},
		"continued":    {before: suspended, entries: []journal.Entry{journal.RunContinued{Owner: "p"}}, want: owned, changed: true},
		"cancelled":    {before: owned, entries: []journal.Entry{journal.CancelRequested{}}, want: journal.Standing{Status: journal.StatusCancelling, Owner: "p"}, changed: true},
		"ended":        {before: owned, entries: []journal.Entry{journal.RunFinished{State: journal.StateFailed}}, want: journal.Standing{Status: "failed"}, changed: true},
	} {
		if got, changed := test.before.After(numbered(test.entries...)); got != test.want || changed != test.changed {
			t.Errorf("%s: %+v, %v; want %+v, %v", name, got, changed, test.want, test.changed)
		}
	}
}
