package policy

import (
	"testing"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/journal"
)

func TestRuleWidenings_IncludeEveryChangeOfApprovers(t *testing.T) {
	rule := func(then journal.Verdict, reason string, groups ...string) []approval.Rule {
		return []approval.Rule{{Name: "payroll", Then: then, Reason: reason, Approvers: groups}}
	}
	plain := rule(journal.VerdictAsk, "")
	finance := rule(journal.VerdictAsk, "", "finance")
	denied := rule(journal.VerdictDeny, "")
	for name, test := range map[string]struct {
		old, now []approval.Rule
		widens   bool
	}{
		"a new rule":           {nil, finance, true},
		"added approvers":      {plain, finance, true},
		"removed approvers":    {finance, plain, true},
		"a removed rule":       {finance, nil, true},
		"another group":        {finance, rule(journal.VerdictAsk, "", "it"), true},
		"a further group":      {finance, rule(journal.VerdictAsk, "", "finance", "it"), true},
		"in place of a denial": {denied, finance, true},
		"no change":            {finance, finance, false},
		"a new reason":         {finance, rule(journal.VerdictAsk, "It is money.", "finance"), false},
		"a denial instead":     {finance, denied, false},
		"a new plain rule":     {nil, plain, false},
	} {
		if got := RuleWidenings(test.old, test.now); (len(got) > 0) != test.widens {
			t.Errorf("%s: got the widenings %q", name, got)
		}
	}
}
