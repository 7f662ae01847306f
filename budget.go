package psych

import (
	"context"
	"time"

	"github.com/psych-systems/psych-go/internal/turn/budget"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// Budget describes a user's own budget, which is PerUser in [Tenant.Budget]. A period without a limit is nil.
type Budget struct {
	Daily, Monthly *BudgetPeriod
}

// BudgetPeriod describes the current day or month of a [Budget].
type BudgetPeriod struct {
	// Limit is the allowance for the whole period, and Remaining is its unused part. A field without a limit is nil in both.
	Limit, Remaining model.Allowance
	// Used omits the model requests that are in flight.
	Used     journal.Spend
	ResetsAt time.Time
}

// Budget returns what is left of the user's own budget. The tenant's budget may be used up earlier.
func (u User) Budget(ctx context.Context) (Budget, error) {
	if err := u.handle.check(ctx); err != nil {
		return Budget{}, err
	}
	remainder, err := u.handle.service.Engine.UserBudget(ctx, u.scope())
	return Budget{Daily: budgetPeriodOf(remainder.Daily), Monthly: budgetPeriodOf(remainder.Monthly)}, blameContext(ctx, err)
}

func budgetPeriodOf(period *budget.PeriodRemainder) *BudgetPeriod {
	if period == nil {
		return nil
	}
	// period.Allowance points into the tenant's current policy. Copy its values, so that the caller cannot change the
	// policy.
	var limit model.Allowance
	if period.MaxTokens != nil {
		limit.MaxTokens = new(*period.MaxTokens)
	}
	if period.MaxCost != nil {
		limit.MaxCost = new(*period.MaxCost)
	}
	return &BudgetPeriod{
		Limit:     limit,
		Remaining: model.Allowance{MaxTokens: period.Remaining.Tokens, MaxCost: period.Remaining.Cost},
		Used:      period.Used,
		ResetsAt:  period.ResetsAt,
	}
}
