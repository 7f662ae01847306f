package policy

import (
	"testing"

	"github.com/psych-systems/psych-go/model"
)

func TestWidenings_ReportsRaisedAndRemovedLimits(t *testing.T) {
	limited := func(n int64) model.Budget {
		allowance := model.Allowance{MaxTokens: &n, MaxCost: new(float64(n))}
		return model.Budget{Daily: allowance, Monthly: allowance}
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
				want = 4
			}
			if got := Widenings(before, after); len(got) != want {
				t.Errorf("from budget %d to %d: got %v, want %d widenings", i, j, got, want)
			}
		}
	}
}
