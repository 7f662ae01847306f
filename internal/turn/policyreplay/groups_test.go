package policyreplay

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/messages"
)

// payment describes a recorded call of pay__send with the amount 5.
type payment struct {
	// steps holds the approvers of each wait. All are approved, except for the last if isDenied is set.
	steps    [][]string
	isDenied bool
	// edit is the first approver's edit.
	edit string
}

func (p payment) entries(callID string) (entries []journal.Entry) {
	arguments := []byte(`{"amount":5}`)
	var approvedFor [][]string
	for i, approvers := range p.steps {
		wait := journal.Suspended{
			Reason: journal.ReasonApproval, CallID: callID, Name: "pay__send", Server: "pay", Tool: "send", Class: "write",
			Arguments: arguments, Rule: "old", Approvers: approvers, ApprovedFor: approvedFor,
		}
		decision := journal.Resumed{Reason: journal.ReasonApproval, CallID: callID, By: "fay", Approved: !p.isDenied || i < len(p.steps)-1}
		if i == 0 && p.edit != "" {
			arguments = []byte(p.edit)
			decision.Arguments = arguments
		}
		entries = append(entries, wait, decision, journal.RunContinued{Owner: "process"})
		approvedFor = gate.ApprovedFor(&wait)
	}
	if p.isDenied {
		return append(entries, journal.ToolCallFinished{
			CallID: callID, Name: "pay__send", Outcome: journal.OutcomeRefused, Verdict: journal.VerdictDeny, Rule: gate.ByApprover,
		})
	}
	return append(entries,
		journal.ToolCallStarted{CallID: callID, Name: "pay__send", Server: "pay", Tool: "send", Class: "write", Arguments: arguments, Verdict: journal.VerdictAsk},
		journal.ToolCallFinished{CallID: callID, Name: "pay__send", Outcome: journal.OutcomeOK},
	)
}

// replayPayments tests rules against a Run that has made one payment in each turn, and returns the report's text.
func replayPayments(t *testing.T, rules []approval.Rule, payments ...payment) string {
	t.Helper()
	definition := []byte(`{"name":"support"}`)
	entries := []journal.Entry{journal.RunStarted{
		Spec: "support", Scope: messages.Scope{Tenant: "acme"}, Definition: definition, Version: fmt.Sprintf("%x", sha256.Sum256(definition)),
	}}
	for i, paid := range payments {
		requested := journal.RequestedCall{CallID: fmt.Sprint("c", i), Name: "pay__send", Arguments: `{"amount":5}`}
		entries = append(entries, journal.TurnStarted{Turn: i + 1}, journal.ModelCallFinished{Turn: i + 1, ToolCalls: []journal.RequestedCall{requested}})
		entries = append(entries, paid.entries(requested.CallID)...)
	}
	now := time.Now().UTC()
	var records []journal.Record
	for i, entry := range entries {
		records = append(records, journal.Record{RunID: "run", Seq: int64(i + 1), At: now, Entry: entry})
	}
	store := memory.New(10)
	if err := store.Append(t.Context(), "run", 0, records); err != nil {
		t.Fatal(err)
	}
	settings, err := gate.Compile(approval.Rules{Custom: rules})
	if err != nil {
		t.Fatal(err)
	}
	report, err := Run(t.Context(), Options{
		Store: store, Since: now.Add(-time.Hour), Examples: 5, Gate: func(string) gate.Rules { return gate.Rules{Process: settings} },
	})
	if err != nil || report.Checked != len(payments) || report.UnreadableRuns > 0 {
		t.Fatalf("got %+v, %v", report, err)
	}
	return strings.Join(report.Lines(), "\n")
}

func askGroups(when string, groups ...string) approval.Rule {
	return approval.Rule{Name: "for-" + strings.Join(groups, "-"), Tools: []string{"pay__send"}, When: when, Then: journal.VerdictAsk, Approvers: groups}
}

func TestRun_ReportsOtherApprovers(t *testing.T) {
	finance := askGroups("", "finance")
	cfo := askGroups("", "cfo")
	plain := [][]string{nil}
	first := [][]string{{"finance"}}
	both := [][]string{{"finance"}, {"cfo"}}
	for name, test := range map[string]struct {
		paid  payment
		rules []approval.Rule
		// want is "" if the call is decided as before.
		want string
	}{
		"no groups":            {payment{steps: plain}, nil, ""},
		"the same groups":      {payment{steps: both}, []approval.Rule{finance, cfo}, ""},
		"a reordered list":     {payment{steps: [][]string{{"finance", "cfo"}}}, []approval.Rule{askGroups("", "cfo", "finance")}, ""},
		"a needless rule":      {payment{steps: first}, []approval.Rule{finance, askGroups("", "finance", "cfo")}, ""},
		"a repeated step":      {payment{steps: [][]string{{"finance"}, {"finance"}}}, []approval.Rule{finance}, ""},
		"a step not reached":   {payment{steps: first, isDenied: true}, []approval.Rule{finance, cfo}, ""},
		"a step after an edit": {payment{steps: [][]string{nil, {"cfo"}}, edit: `{"amount":50}`}, []approval.Rule{askGroups("args.amount > 9", "cfo")}, ""},
		"a first group":        {payment{steps: plain, isDenied: true}, []approval.Rule{finance}, "approvers: no group -> finance"},
		"an added group":       {payment{steps: first}, []approval.Rule{finance, cfo}, "approvers: finance -> finance, then cfo"},
		"a removed group":      {payment{steps: both}, []approval.Rule{finance}, "approvers: finance, then cfo -> finance"},
		"a wider list":         {payment{steps: first}, []approval.Rule{askGroups("", "finance", "it")}, "approvers: finance -> finance or it"},
		"all groups removed":   {payment{steps: first}, nil, "approvers: finance -> no group"},
	} {
		got := replayPayments(t, test.rules, test.paid)
		isChanged := strings.Contains(got, "(1 with other approvers)")
		if isChanged != (test.want != "") || !strings.Contains(got, test.want) {
			t.Errorf("%s: got %s\nwant %q", name, got, test.want)
		}
	}
}

func TestRun_CountsACallThatAGroupLetsExceedATotal(t *testing.T) {
	board := askGroups("", "board")
	board.Total = &approval.Total{Of: "args.amount", Max: new(1.0), Per: "tenant", Period: "day"}
	limit := approval.Rule{
		Name: "limit", Tools: []string{"pay__send"}, Then: journal.VerdictDeny,
		Total: &approval.Total{Of: "args.amount", Max: new(7.0), Per: "tenant", Period: "day"},
	}
	paid := payment{steps: [][]string{{"board"}}}
	got := replayPayments(t, []approval.Rule{board, limit}, paid, paid)
	if !strings.Contains(got, "limit: 1 call (1 ask -> deny)") || !strings.Contains(got, ": 1 would be decided differently") {
		t.Errorf("got %s", got)
	}
}
