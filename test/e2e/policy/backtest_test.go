package policy_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/turn/policyreplay"
	"github.com/psych-systems/psych-go/journal"
)

// backtest tests the calls in a store with the given rules, and describes those that change as "TOOL OLD>NEW".
func backtest(t testing.TB, store journal.Store, rules approval.Rules) (changes []string, report policyreplay.Report) {
	t.Helper()
	settings, err := gate.Compile(rules)
	check(t, err)
	report, err = policyreplay.Run(t.Context(), policyreplay.Options{
		Store: store, Examples: 100, Gate: func(string) gate.Rules { return gate.Rules{Process: settings} },
	})
	check(t, err)
	for _, group := range report.Groups {
		for _, call := range group.Examples {
			changes = append(changes, fmt.Sprintf("%s %s>%s", call.Tool, call.Old.Verdict, call.New.Verdict))
		}
	}
	if report.Unchecked+report.LabelsIncomplete+report.UnreadableRuns > 0 {
		t.Errorf("the report is incomplete: %+v", report)
	}
	return changes, report
}

// Each scenario runs without rules and with them. The backtest of either recording must predict the other.
func TestBacktest_AgreesWithTheGate(t *testing.T) {
	testenv.Gate(t, "takes seconds")
	open := approval.Rules{Selectors: []string{}}
	ask := func(when string, tools ...string) approval.Rules {
		rules := noLeaks
		rules.Custom = []approval.Rule{{Name: "new", Tools: tools, When: when, Then: journal.VerdictAsk}}
		return rules
	}
	labelsHelper := noLeaks
	labelsHelper.Labels = map[string][]string{"untrusted": {"helper"}, "private": {"crm__*"}}
	plan := func(entry string, inputs ...string) func(*office, *node) {
		return func(o *office, n *node) {
			var follows []psych.StartOption
			for _, input := range inputs {
				follows = []psych.StartOption{psych.Following(n.run(o.team(entry), input, follows...))}
			}
		}
	}
	tools, agent := client{token: "ann", spec: "gateway"}, client{token: "ann", spec: "gateway/agent"}
	for name, test := range map[string]struct {
		rules approval.Rules
		do    func(*office, *node)
		// held is the tool of the one call that the rules hold, if any, and checked the number of calls that they check.
		held    string
		checked int
	}{
		"within a sub-agent":   {noLeaks, plan("model", "helper:web__fetch,crm__lookup,mail__send"), "mail__send", 4},
		"down":                 {noLeaks, plan("model", "web__fetch helper:crm__lookup,intern:mail__send"), "mail__send", 5},
		"up":                   {noLeaks, plan("model", "helper:web__fetch,intern:crm__lookup mail__send"), "mail__send", 5},
		"to a later sibling":   {noLeaks, plan("model", "helper:web__fetch,crm__lookup helper:mail__send"), "mail__send", 5},
		"not to a parallel":    {noLeaks, plan("model", "helper:web__fetch,crm__lookup+helper:mail__send"), "", 5},
		"to a follow-up":       {noLeaks, plan("model", "helper:web__fetch,crm__lookup", "mail__send"), "mail__send", 4},
		"a labelled sub-agent": {labelsHelper, plan("model", "helper:crm__lookup mail__send"), "mail__send", 3},
		"a rule for its name":  {ask("", "intern"), plan("model", "helper:intern:nothing"), "intern", 2},
		"a built-in by name":   {ask("", "list_tools"), plan("call_tool", "list_tools"), "list_tools", 1},
		"no built-in by *":     {ask("", "*"), plan("call_tool", "list_tools"), "", 0},
		"through call_tool":    {ask("args.server == 'mail'", "call_tool"), plan("call_tool", "via:web__fetch via:mail__send"), "mail__send", 2},
		"from a client to an agent": {noLeaks, func(_ *office, n *node) {
			n.readBoth(tools)
			n.delegate(agent, "input", "helper:mail__send")
		}, "mail__send", 4},
		"from an agent to a client": {noLeaks, func(_ *office, n *node) {
			n.delegate(n.connect("ann", agent.spec), "input", "helper:web__fetch,crm__lookup")
			n.mails(n.connect("ann", tools.spec))
		}, "mail__send", 4},
		"not from a client's future": {noLeaks, func(_ *office, n *node) {
			n.delegate(agent, "input", "mail__send")
			time.Sleep(time.Second)
			n.readBoth(tools)
		}, "", 3},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				record := func(rules approval.Rules) journal.Store {
					o, store := newOffice(t), harness.NewStore(t)
					test.do(o, o.startTeam(store, rules))
					return store
				}
				want := func(store journal.Store, rules approval.Rules, change string, checked int) {
					t.Helper()
					var changes []string
					if change != "" && test.held != "" {
						changes = []string{test.held + " " + change}
					}
					if got, report := backtest(t, store, rules); !slices.Equal(got, changes) || checked >= 0 && report.Checked != checked {
						t.Errorf("got %q of %d calls, want %q of %d", got, report.Checked, changes, checked)
					}
				}
				before, after := record(open), record(test.rules)
				want(before, test.rules, "allow>ask", test.checked)
				want(after, test.rules, "", test.checked)
				want(after, open, "ask>allow", -1)
			})
		})
	}
}
