package journal_test

import (
	"errors"
	"slices"
	"testing"

	"github.com/psych-systems/psych-go/journal"
)

// programRun returns a Run whose program has finished one call and awaits approval of a second.
func programRun(more ...journal.Entry) []journal.Record {
	return numbered(append([]journal.Entry{
		journal.RunStarted{Spec: "s", Input: "in", Owner: "p"},
		journal.TurnStarted{Turn: 1},
		journal.ModelCallFinished{Turn: 1, ToolCalls: []journal.RequestedCall{{CallID: "a", Name: "run_code"}, {CallID: "b"}}},
		journal.ToolCallStarted{CallID: "a", Name: "run_code"},
		journal.ToolCallStarted{CallID: "a/1", ParentCallID: "a", Name: "crm__find", Arguments: []byte(`{}`)},
		journal.ToolCallFinished{CallID: "a/1", ParentCallID: "a", Name: "crm__find", Outcome: journal.OutcomeOK},
		journal.Suspended{Reason: journal.ReasonApproval, CallID: "a/2", ParentCallID: "a", Name: "crm__drop", Arguments: []byte(`{}`)},
	}, more...)...)
}

var (
	approved  = journal.Resumed{Reason: journal.ReasonApproval, CallID: "a/2", Approved: true, By: "ann"}
	continued = journal.RunContinued{Owner: "q"}
	started   = journal.ToolCallStarted{CallID: "a/2", ParentCallID: "a", Name: "crm__drop"}
	finished  = journal.ToolCallFinished{CallID: "a/2", ParentCallID: "a", Name: "crm__drop", Outcome: journal.OutcomeOK}
	whole     = journal.ToolCallFinished{CallID: "a", Name: "run_code", Outcome: journal.OutcomeOK}
)

func TestFold_NestsProgramCalls(t *testing.T) {
	state, err := journal.Fold(slices.Values(programRun()))
	if err != nil {
		t.Fatal(err)
	}
	call := state.Call("a")
	if waiting := state.Waiting(); len(waiting) != 1 || waiting[0].CallID != "a/2" || waiting[0].WaitSeq != 7 || !state.Resting {
		t.Errorf("%+v", waiting)
	}
	if len(call.Nested) != 2 || call.Nested[0].AskedSeq != 5 || call.Nested[0].FinishedSeq != 6 || call.Nested[1].AskedSeq != 7 || !call.Resumable() {
		t.Errorf("%+v", call)
	}
	// The program is resumable, and not lost, until the approved call starts.
	for name, test := range map[string]struct {
		more            []journal.Entry
		resumable, lost bool
	}{
		"decided":                      {[]journal.Entry{approved}, true, false},
		"continued":                    {[]journal.Entry{approved, continued}, true, false},
		"continued again":              {[]journal.Entry{approved, continued, continued}, true, false},
		"call in flight":               {[]journal.Entry{approved, continued, started}, false, false},
		"owner lost during the call":   {[]journal.Entry{approved, continued, started, continued}, false, true},
		"owner lost after the call":    {[]journal.Entry{approved, continued, started, finished, continued}, false, true},
		"continued without a decision": {[]journal.Entry{continued}, true, false},
		"denied and refused":           {[]journal.Entry{continued, journal.ToolCallFinished{CallID: "a/2", ParentCallID: "a", Outcome: journal.OutcomeRefused}}, false, false},
	} {
		state, err := journal.Fold(slices.Values(programRun(test.more...)))
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if call := state.Call("a"); call.Resumable() != test.resumable || call.Lost != test.lost {
			t.Errorf("%s: %+v", name, call)
		}
	}
}

func TestFold_RejectsInconsistentProgramCalls(t *testing.T) {
	nested := func(id, parent string) journal.ToolCallStarted {
		return journal.ToolCallStarted{CallID: id, ParentCallID: parent}
	}
	for name, more := range map[string][]journal.Entry{
		"a start while it waits":                {started},
		"a start that is not approved":          {continued, started},
		"a program that ends too early":         {continued, whole},
		"unknown parent":                        {continued, nested("z/1", "z")},
		"parent not started":                    {continued, nested("b/1", "b")},
		"nested parent":                         {continued, nested("a/1/1", "a/1")},
		"a call that is the model's":            {continued, nested("b", "a")},
		"a second start":                        {continued, nested("a/1", "a")},
		"a second end":                          {continued, journal.ToolCallFinished{CallID: "a/1", ParentCallID: "a", Outcome: journal.OutcomeOK}},
		"an end without a start":                {continued, journal.ToolCallFinished{CallID: "a/3", ParentCallID: "a", Outcome: journal.OutcomeOK}},
		"an approved call ends without a start": {approved, continued, finished},
		"a wait of a finished call":             {continued, journal.Suspended{Reason: journal.ReasonApproval, CallID: "a/1", ParentCallID: "a"}},
		"a wait for something else":             {continued, journal.Suspended{Reason: journal.ReasonInput, CallID: "a/3", ParentCallID: "a"}},
		"a call after the program's end":        {approved, continued, started, finished, whole, nested("a/3", "a")},
		"two decisions":                         {approved, approved},
	} {
		_, err := journal.Fold(slices.Values(programRun(more...)))
		if found, is := errors.AsType[*journal.Contradiction](err); !is || found.Seq != int64(7+len(more)) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestSettle_FinishesNestedCallsFirst(t *testing.T) {
	for name, test := range map[string]struct {
		more     []journal.Entry
		outcomes []journal.Outcome
	}{
		"while it waits":        {nil, []journal.Outcome{journal.OutcomeRefused, journal.OutcomeUnknown, journal.OutcomeRefused}},
		"with a call in flight": {[]journal.Entry{approved, continued, started}, []journal.Outcome{journal.OutcomeUnknown, journal.OutcomeUnknown, journal.OutcomeRefused}},
	} {
		records := programRun(test.more...)
		state, err := journal.Fold(slices.Values(records))
		if err != nil {
			t.Fatal(err)
		}
		entries := journal.Settle(state, journal.RunFinished{State: journal.StateAborted})
		var outcomes []journal.Outcome
		for _, entry := range entries[:len(entries)-1] {
			outcomes = append(outcomes, entry.(journal.ToolCallFinished).Outcome)
		}
		if !slices.Equal(outcomes, test.outcomes) || entries[0].(journal.ToolCallFinished).ParentCallID != "a" {
			t.Errorf("%s: %+v", name, entries)
		}
		if _, err := journal.Fold(slices.Values(numbered(append(entriesOf(records), entries...)...))); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
