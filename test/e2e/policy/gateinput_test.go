package policy_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/engine/admission"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
)

// largeRefund spells its recipient with an escape, so that a message which contains this call does not make it trusted.
const largeRefund = `{"amount":200,"to":"\u0062ob@example.com"}`

// largeRefundRules returns rules that hold a refund of 7, and deny a large one if condition holds.
func largeRefundRules(condition string) approval.Rules {
	return approval.Rules{
		Selectors: []string{},
		Labels:    map[string][]string{"private": {"shop__find"}},
		Custom: []approval.Rule{
			{Name: "large", Tools: []string{"shop__refund"}, When: "args.amount > 100 && " + condition, Then: journal.VerdictDeny},
			{Name: "small", Tools: []string{"shop__refund"}, When: "args.amount == 7", Then: journal.VerdictAsk},
		},
	}
}

// gateFact is something that the gate must know about a call. A rule denies large refunds if condition holds.
type gateFact struct {
	condition string
	// earlier is the conversation's previous message. If branches is set, the Run replaces that message.
	earlier  string
	branches bool
	// first lists the calls that precede the large refund, in the same Run, sub-agent or program.
	first    []string
	wantDeny bool
}

// refundWays has, for each way to call a tool, a function whose result makes the given calls in that way.
var refundWays = map[string]func(calls []string) string{
	"direct":    func(calls []string) string { return inTurns(calls...) },
	"delegated": func(calls []string) string { return inTurns(viaHelper(calls...)) },
	"program":   func(calls []string) string { return inTurns(viaProgram(calls...)) },
	"call_tool": func(calls []string) string {
		var indirect []string
		for _, call := range calls {
			indirect = append(indirect, viaCallTool(call))
		}
		return inTurns(indirect...)
	},
}

// The model makes a large refund, and an approver tries to turn a small one into it. Then the Runs are replayed.
func TestGate_AgreesOnLiveEditedAndReplayedCalls(t *testing.T) {
	const lost, labelled, trusted = "tool.name in unknown", `"private" in labels`, "trusted(args.to)"
	for name, fact := range map[string]gateFact{
		"nothing lost":               {condition: lost, earlier: inTurns(viaHelper(refundOf(1)))},
		"lost":                       {condition: lost, first: []string{lostRefund}, wantDeny: true},
		"lost in a sub-agent":        {condition: lost, earlier: inTurns(viaHelper(lostRefund)), wantDeny: true},
		"lost on another branch":     {condition: lost, earlier: inTurns(viaHelper(lostRefund)), branches: true, wantDeny: true},
		"no label":                   {condition: labelled, first: []string{"shop__note {}"}},
		"labelled":                   {condition: labelled, first: []string{"shop__find {}"}, wantDeny: true},
		"labelled by an earlier Run": {condition: labelled, earlier: inTurns(viaHelper("shop__find {}")), wantDeny: true},
		"untrusted":                  {condition: trusted, earlier: "Refund kim@example.com today."},
		"trusted":                    {condition: trusted, earlier: "Refund bob@example.com today.", wantDeny: true},
	} {
		for way := range refundWays {
			t.Run(name+"/"+way, func(t *testing.T) {
				checkAgreement(t, way, largeRefundRules(fact.condition), fact)
			})
		}
	}
	onlyIndirect := largeRefundRules("true")
	onlyIndirect.Custom[0].Tools = []string{"call_tool"}
	onlyIndirect.Custom[0].When = "args.arguments.amount > 100"
	for way := range refundWays {
		t.Run("a rule for call_tool/"+way, func(t *testing.T) {
			checkAgreement(t, way, onlyIndirect, gateFact{wantDeny: way == "call_tool"})
		})
	}
}

func checkAgreement(t *testing.T, way string, rules approval.Rules, fact gateFact) {
	test := func(t testing.TB) {
		s := newTill(t, way == "program")
		if way == "call_tool" {
			s.deferTools()
		}
		store := harness.NewStore(t)
		n := s.start(psych.Options{Store: store, Approvals: rules}, rules.Custom...)
		followed := n.run(s.version, "Hello.")
		if fact.earlier != "" {
			earlier := n.run(s.version, fact.earlier, psych.Following(followed))
			if !fact.branches {
				followed = earlier
			}
		}
		calls := slices.Concat(fact.first, []string{"shop__refund " + largeRefund, refundOf(7)})
		id := n.run(s.version, refundWays[way](calls), psych.Following(followed))
		n.held(id, "small")

		live := !slices.Contains(s.refunds, 200)
		err := n.runtime.Runs().Approve(t.Context(), id, "", "cho", psych.WithArguments([]byte(largeRefund)))
		edited := strings.Contains(fmt.Sprint(err), "the rule large")
		if live != fact.wantDeny || edited != fact.wantDeny {
			t.Errorf("denied: live %t, edited %t (%v), want %t", live, edited, err, fact.wantDeny)
		}
		if report := replayUnder(t, store, rules); report.Changed != 0 || report.Checked < 2 {
			t.Errorf("the replay disagrees: %+v", report)
		}
	}
	if way == "program" {
		testenv.Gate(t, "needs the sandbox")
		test(t)
		return
	}
	harness.Virtual(t, test)
}

// A gateway client calls an agent, and reads private data while the agent's Run waits. The Run's own records never get that
// label. Only its next wait has it, and the check of an edit must take it from there.
func TestGate_ChecksAnEditWithTheLabelsOfTheRunsClient(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false)
		rules := largeRefundRules(`"private" in labels`)
		n := s.start(psych.Options{Store: harness.NewStore(t), Approvals: rules}, rules.Custom...)
		admitted := must(bridge.Engine(n.runtime).Admission.Admit(t.Context(), admission.Request{
			Scope:        harness.Acme,
			Version:      s.version,
			Input:        inTurns(refundOf(7), refundOf(7)),
			AgentSession: gate.Sessionless,
		}))(t)
		id := n.wait(n.runtime.Resume(t.Context(), admitted.ID))
		n.call(client{token: "ann", spec: "agent"}, "shop__find", "{}")
		n.held(n.decideAndResume(id, false), "small")

		err := n.runtime.Runs().Approve(t.Context(), id, "", "cho", n.seen(id), psych.WithArguments([]byte(largeRefund)))
		wantContains(t, fmt.Sprint(err), "cannot use the edited arguments", "the rule large")
		n.held(id, "small")
	})
}
