package gate_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/narrow"
)

func askGroups(name, tool string, groups ...string) approval.Rule {
	return approval.Rule{Name: name, Tools: []string{tool}, Then: journal.VerdictAsk, Approvers: groups}
}

func TestGroups_AreValidated(t *testing.T) {
	for want, rule := range map[string]approval.Rule{
		"then must be ask":    {Name: "r", Then: journal.VerdictDeny, Approvers: []string{"finance"}},
		"list 1 to 16 groups": {Name: "r", Then: journal.VerdictAsk, Approvers: []string{}},
		"to 16 groups":        askGroups("r", "*", slices.Repeat([]string{"g"}, 17)...),
		`"Finance"`:           askGroups("r", "*", "Finance"),
		`"approver:finance"`:  askGroups("r", "*", "approver:finance"),
		`the group ""`:        askGroups("r", "*", ""),
		"up to 64":            askGroups("r", "*", strings.Repeat("g", 65)),
	} {
		if _, err := gate.Compile(approval.Rules{Custom: []approval.Rule{rule}}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: got %v, want an error with %s", rule, err, want)
		}
	}
}

func TestGroups_ComeFromEveryMatchingRule(t *testing.T) {
	call := callOf("pay", "send", narrow.Write)
	call.Known = gate.KnownTools{IsHostTool: func(string) bool { return false }, List: func() []gate.Tool { return []gate.Tool{call.Tool} }}
	finance := askGroups("payroll", "pay__send", "finance")
	for name, test := range map[string]struct {
		process, tenant []approval.Rule
		want            string
	}{
		"no groups":             {[]approval.Rule{askGroups("plain", "pay__send")}, nil, "[]"},
		"another tool":          {[]approval.Rule{askGroups("it", "it__add", "it")}, nil, "[]"},
		"after a plain rule":    {[]approval.Rule{askGroups("plain", "*"), finance}, nil, "[[finance]]"},
		"top level first":       {[]approval.Rule{finance}, []approval.Rule{askGroups("own", "pay__*", "cfo", "ceo")}, "[[finance] [cfo ceo]]"},
		"despite an allow rule": {[]approval.Rule{{Name: "all", Then: journal.VerdictAllow}, finance}, nil, "[[finance]]"},
		"a misspelled tool":     {[]approval.Rule{askGroups("payroll", "pay__sned", "finance")}, nil, "[[finance]]"},
	} {
		got := rulesOf(t, approval.Rules{Custom: test.process}, test.tenant...).Decide(call)
		if got.Verdict != journal.VerdictAsk || fmt.Sprint(got.Groups) != test.want {
			t.Errorf("%s: got %s for %v, want ask for %s", name, got.Verdict, got.Groups, test.want)
		}
	}
}

func TestGroups_ApprovalCountsOnlyIfAMemberMustHaveGivenIt(t *testing.T) {
	held := gate.Decision{Groups: [][]string{{"finance", "cfo"}, {"cfo"}}}
	for _, test := range []struct {
		approvedFor  [][]string
		awaits, next string
	}{
		{nil, "[finance cfo]", "[finance cfo]"},
		{[][]string{{"it"}}, "[finance cfo]", "[finance cfo]"},
		{[][]string{{"finance", "it"}}, "[finance cfo]", "[finance cfo]"},
		{[][]string{{"cfo", "finance"}}, "[cfo]", "[cfo]"},
		{[][]string{{"cfo"}}, "[]", "[cfo]"},
	} {
		awaits := fmt.Sprint(held.Awaits(test.approvedFor))
		next := fmt.Sprint(held.NextApprovers(test.approvedFor))
		if awaits != test.awaits || next != test.next {
			t.Errorf("after %v, the call awaits %s, and would next wait for %s; want %s and %s", test.approvedFor, awaits, next, test.awaits, test.next)
		}
	}
}

func TestGroups_KeepAnOlderProcessFromTheRun(t *testing.T) {
	for want, rule := range map[string]approval.Rule{"rules": askGroups("r", "*"), "rules approvers": askGroups("r", "*", "finance")} {
		if got := rulesOf(t, approval.Rules{}, rule).Requires(false); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// The rule misspells its tool, so the first check that holds the call is its class, for which a series is usually offered.
func TestGroups_AreOfferedNoSeries(t *testing.T) {
	run := &journal.State{RunID: "run_1", Started: &journal.RunStarted{}}
	call := gate.NewCall(run, "c", nil).Of(gate.NewTool("pay__send", "pay", "send", narrow.Write), []byte(`{}`))
	call.Known = gate.KnownTools{IsHostTool: func(string) bool { return false }, List: func() []gate.Tool { return []gate.Tool{call.Tool} }}
	for tool, wantsOffer := range map[string]bool{"pay__send": false, "pay__sned": false, "it__add": true} {
		rules := rulesOf(t, approval.Rules{Series: approval.Series{Tools: []string{"*"}}}, askGroups("r", tool, "finance"))
		if got := rules.Decide(call); (got.Offer != nil) != wantsOffer {
			t.Errorf("with a rule for %s, the call waits for %v, with the offer %v", tool, got.Groups, got.Offer)
		}
	}
}
