package policy

import (
	"testing"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

func TestWidenings_ReportsRaisedAndRemovedLimits(t *testing.T) {
	limited := func(n int64) model.Budget {
		allowance := model.Allowance{MaxTokens: &n, MaxCost: new(float64(n))}
		return model.Budget{Daily: allowance, Monthly: allowance, PerUser: model.UserBudget{Daily: allowance, Monthly: allowance}}
	}
	var ascending []*Policy
	for _, budget := range []model.Budget{limited(0), limited(5), {}} {
		p, err := New(map[string]Tenant{"acme": {Budget: budget}})
		if err != nil {
			t.Fatal(err)
		}
		ascending = append(ascending, p)
	}
	for i, before := range ascending {
		for j, after := range ascending {
			want := 0
			if j > i {
				want = 8
			}
			if got := Widenings(before, after); len(got) != want {
				t.Errorf("from budget %d to %d: got %v, want %d widenings", i, j, got, want)
			}
		}
	}
}

func TestRuleWidenings_ReportsEveryChangeOfATotal(t *testing.T) {
	rule := func(total *approval.Total) []approval.Rule {
		return []approval.Rule{{Name: "r", Total: total, Then: journal.VerdictAsk}}
	}
	lists := func() [][]approval.Rule {
		return [][]approval.Rule{
			nil,
			rule(nil),
			rule(&approval.Total{Max: new(5.0), Per: "user", Period: "day"}),
			rule(&approval.Total{Max: new(4.0), Per: "user", Period: "day"}),
			rule(&approval.Total{Max: new(5.0), Per: "user", Period: "month"}),
		}
	}
	for i, before := range lists() {
		for j, after := range lists() {
			want := 1
			if addsPlainRule := i == 0 && j == 1; i == j || addsPlainRule {
				want = 0
			}
			if got := RuleWidenings(before, after); len(got) != want {
				t.Errorf("from list %d to %d: got %q, want %d widenings", i, j, got, want)
			}
		}
	}
}
