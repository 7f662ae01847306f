package budget

import (
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

func TestFindPrice_PrefersTheClosestEntry(t *testing.T) {
	prices := model.Prices{"*": {Input: 1}, "a*": {Input: 2}, "a/b*": {Input: 3}, "a/b": {Input: 4}}
	for name, want := range map[string]float64{"x": 1, "a": 2, "a/bc": 3, "a/b": 4} {
		if got, found := FindPrice(prices, name); !found || got.Input != want {
			t.Errorf("%s: got %v, want %v", name, got.Input, want)
		}
	}
}

func TestChargeFor_PricesEveryKindOfToken(t *testing.T) {
	n := func(count int64) *int64 { return &count }
	price, request := model.Price{Input: 1e6, Output: 10e6, CacheRead: new(0.1e6)}, model.Request{System: "12345678"}
	for name, test := range map[string]struct {
		usage     model.Usage
		cost      float64
		estimated bool
	}{
		"reasoning is output": {model.Usage{Input: n(1), Output: n(5), Reasoning: n(4)}, 51, false},
		"only cached input":   {model.Usage{Input: n(0), Output: n(1), CacheRead: n(5), CacheWrite: n(3)}, 13.5, false},
		"missing":             {model.Usage{}, 32, true},
		"zero":                {model.Usage{Input: n(0), Output: n(0)}, 32, true},
		"negative":            {model.Usage{Input: n(-9), Output: n(1)}, 12, true},
		"only reasoning":      {model.Usage{Input: n(1), Reasoning: n(4)}, 71, true},
	} {
		if got := chargeFor(request, price, test.usage, 9); got.Cost != test.cost || got.UsageEstimated != test.estimated {
			t.Errorf("%s: got cost %v, estimated %v", name, got.Cost, got.UsageEstimated)
		}
	}
}

func TestCheckTenant_NamesTheLimitAndItsReset(t *testing.T) {
	balance := journal.Balance{Day: journal.Spend{Tokens: 5}, Month: journal.Spend{Tokens: 50}}
	five, six := model.Allowance{MaxTokens: new(int64(5))}, model.Allowance{MaxTokens: new(int64(6))}
	for want, budget := range map[string]model.Budget{
		"": {Daily: six},
		"daily.max_tokens (used 5 of 5); raise the budget or retry after 2026-12-16T00":    {Daily: five},
		"monthly.max_tokens (used 50 of 6); raise the budget or retry after 2027-01-01T00": {Daily: five, Monthly: six},
		"daily.max_cost (used 0 of 0)": {Daily: model.Allowance{MaxCost: new(0.0)}},
	} {
		err := checkTenant(budget, balance, journal.Spend{}, time.Date(2026, 12, 15, 9, 0, 0, 0, time.UTC))
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
