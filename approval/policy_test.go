package approval_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/narrow"
)

// policyFunc adapts a function to [approval.Policy].
type policyFunc func() (approval.Verdict, error)

func (s policyFunc) Decide(context.Context, approval.Call) (approval.Verdict, error) { return s() }

func TestJudge_DeniesWhenPolicyFails(t *testing.T) {
	for name, test := range map[string]struct {
		policy approval.Policy
		want   approval.Action
	}{
		"none":            {nil, approval.ByRules},
		"no verdict":      {policyFunc(func() (approval.Verdict, error) { return approval.Verdict{}, nil }), approval.ByRules},
		"allow":           {policyFunc(func() (approval.Verdict, error) { return approval.Verdict{Action: approval.Allow}, nil }), approval.Allow},
		"an error":        {policyFunc(func() (approval.Verdict, error) { return approval.Verdict{Action: approval.Allow}, errors.New("no") }), approval.Deny},
		"a panic":         {policyFunc(func() (approval.Verdict, error) { panic("no") }), approval.Deny},
		"no known action": {policyFunc(func() (approval.Verdict, error) { return approval.Verdict{Action: 9}, nil }), approval.Deny},
	} {
		got := approval.Judge(t.Context(), test.policy, approval.Call{Name: "crm__drop"})
		if got.Action != test.want || got.Action == approval.Deny && !strings.Contains(got.Reason, "crm__drop") {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestGate_CombinesVerdictWithRules(t *testing.T) {
	always, never := approval.Rules{Always: []string{"a__*"}}, approval.Rules{Always: []string{"a__*"}, Never: []string{"a__x"}}
	verdict := func(action approval.Action) approval.Verdict { return approval.Verdict{Action: action, Reason: "so"} }
	for _, test := range []struct {
		name    string
		rules   approval.Rules
		class   narrow.Class
		verdict approval.Verdict
		action  approval.Action
		because string
	}{
		{"the rules hold", approval.Rules{}, narrow.Write, approval.Verdict{}, approval.Ask, "the selector @write"},
		{"the rules allow", approval.Rules{}, narrow.ReadOnly, approval.Verdict{}, approval.Allow, ""},
		{"Allow overrides selectors", approval.Rules{}, narrow.Write, verdict(approval.Allow), approval.Allow, ""},
		{"Always overrides Allow", always, narrow.ReadOnly, verdict(approval.Allow), approval.Ask, "the rule always: a__*"},
		{"a policy asks", approval.Rules{}, narrow.ReadOnly, verdict(approval.Ask), approval.Ask, "so"},
		{"Ask overrides Never", never, narrow.Destructive, verdict(approval.Ask), approval.Ask, "so"},
		{"Never exempts an allowed call", never, narrow.Destructive, verdict(approval.Allow), approval.Allow, ""},
		{"Deny overrides Never", never, narrow.ReadOnly, verdict(approval.Deny), approval.Deny, "so"},
		{"a policy denies without a reason", approval.Rules{}, narrow.ReadOnly, approval.Verdict{Action: approval.Deny}, approval.Deny, "the policy denies it"},
		{"a policy asks without a reason", approval.Rules{}, narrow.ReadOnly, approval.Verdict{Action: approval.Ask}, approval.Ask, "the policy"},
	} {
		if action, because := test.rules.Gate("a__x", test.class, test.verdict); action != test.action || because != test.because {
			t.Errorf("%s: %v because %q", test.name, action, because)
		}
	}
}
