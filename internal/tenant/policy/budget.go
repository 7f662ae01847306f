package policy

import (
	"math"
	"strings"

	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// maxPrice keeps every cost finite.
const maxPrice = 1e12

// PriceProblem returns what is invalid in an entry of [model.Prices], or "".
func PriceProblem(pattern string, price model.Price) string {
	if pattern == "" || strings.TrimSpace(pattern) != pattern || strings.Contains(strings.TrimSuffix(pattern, "*"), "*") {
		return `must be listed under a model ID, or a prefix followed by "*"`
	}
	for _, rate := range []*float64{&price.Input, &price.Output, price.CacheRead, price.CacheWrite, price.CacheWrite1h} {
		if rate != nil && (*rate < 0 || *rate > maxPrice || math.IsNaN(*rate)) {
			return "must be from 0 to 1e12 per million tokens"
		}
	}
	return ""
}

// Budget returns a tenant's budget, which the caller must not modify.
func (p *Policy) Budget(tenant string) model.Budget { return p.rulesOf(tenant).budget }

// BudgetProblems returns what is invalid in a budget, by field path, such as "daily.max_cost".
func BudgetProblems(budget model.Budget) map[string]string {
	problems := map[string]string{}
	for period, allowance := range allowances(&budget) {
		if tokens := allowance.MaxTokens; tokens != nil && *tokens < 0 {
			problems[period+".max_tokens"] = "must not be negative"
		}
		if cost := allowance.MaxCost; cost != nil && (*cost < 0 || math.IsNaN(*cost) || math.IsInf(*cost, 0)) {
			problems[period+".max_cost"] = "must be a finite number that is not negative"
		}
	}
	return problems
}

// allowances returns the parts of a budget by their field paths.
func allowances(budget *model.Budget) map[string]*model.Allowance {
	return map[string]*model.Allowance{
		"daily":            &budget.Daily,
		"monthly":          &budget.Monthly,
		"per_user.daily":   &budget.PerUser.Daily,
		"per_user.monthly": &budget.PerUser.Monthly,
	}
}

func cloneBudget(budget model.Budget) model.Budget {
	for _, allowance := range allowances(&budget) {
		if allowance.MaxTokens != nil {
			allowance.MaxTokens = new(*allowance.MaxTokens)
		}
		if allowance.MaxCost != nil {
			allowance.MaxCost = new(*allowance.MaxCost)
		}
	}
	return budget
}

// budget adds a description of each budget limit that was raised or removed.
func (c *changes) budget(old, now model.Budget) {
	before := allowances(&old)
	after := allowances(&now)
	for _, path := range keysOf(before) {
		limitRaised(c, "budget."+path+".max_tokens", before[path].MaxTokens, after[path].MaxTokens)
		limitRaised(c, "budget."+path+".max_cost", before[path].MaxCost, after[path].MaxCost)
	}
}

func limitRaised[T int64 | float64](c *changes, setting string, old, now *T) {
	switch {
	case old == nil:
	case now == nil:
		c.add("%s is now unlimited", setting)
	case *now > *old:
		c.add("%s rose from %v to %v", setting, *old, *now)
	}
}

// LimitsCost reports whether a Run may use only models that have a price.
func LimitsCost(limits spec.Limits, budget model.Budget) bool {
	forTenant := budget.Daily.MaxCost != nil || budget.Monthly.MaxCost != nil
	forUsers := budget.PerUser.Daily.MaxCost != nil || budget.PerUser.Monthly.MaxCost != nil
	return limits.MaxCost > 0 || forTenant || forUsers
}
