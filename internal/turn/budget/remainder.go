package budget

import (
	"context"
	"time"

	"github.com/psych-systems/psych-go/internal/core/totals"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
)

// Remainder describes what is left of one user's budget. A period without a limit is nil.
type Remainder struct {
	Scope   messages.Scope   `json:"scope"`
	Daily   *PeriodRemainder `json:"daily,omitempty"`
	Monthly *PeriodRemainder `json:"monthly,omitempty"`
}

// PeriodRemainder describes the current day or month. Used omits the requests in flight.
type PeriodRemainder struct {
	model.Allowance
	Used journal.Spend `json:"used"`
	// Remaining has only the fields that are limited.
	Remaining struct {
		Tokens *int64   `json:"tokens,omitempty"`
		Cost   *float64 `json:"cost,omitempty"`
	} `json:"remaining"`
	ResetsAt time.Time `json:"resets_at"`
}

// RemainderOf reads a user's usage and compares it with the budget. A Scope without a principal has no such budget.
func RemainderOf(ctx context.Context, store totals.Store, budget model.UserBudget, scope messages.Scope, now time.Time) (Remainder, error) {
	remainder := Remainder{Scope: scope}
	if scope.Principal == "" || budget == (model.UserBudget{}) {
		return remainder, nil
	}
	const daysInMonth = 31
	today := totals.Day(now)
	month := totals.Month(now)
	// A month's name sorts just before the names of its days.
	days, err := store.UserUsage(ctx, scope, totals.UserUsage{Principal: scope.Principal, Day: month.Name}, daysInMonth)
	if err != nil {
		return Remainder{}, err
	}
	var used journal.UserBalance
	for _, day := range days {
		if day.Day < totals.Day(month.End).Name {
			used.Month = used.Month.Add(day.Spend)
		}
		if day.Day == today.Name {
			used.Day = day.Spend
		}
	}
	remainder.Daily = periodRemainder(budget.Daily, used.Day, today)
	remainder.Monthly = periodRemainder(budget.Monthly, used.Month, month)
	return remainder, nil
}

func periodRemainder(allowance model.Allowance, used journal.Spend, period totals.Period) *PeriodRemainder {
	if allowance == (model.Allowance{}) {
		return nil
	}
	p := &PeriodRemainder{Allowance: allowance, Used: used, ResetsAt: period.End}
	if allowance.MaxTokens != nil {
		p.Remaining.Tokens = new(max(*allowance.MaxTokens-used.Tokens, 0))
	}
	if allowance.MaxCost != nil {
		left := journal.Spend{Cost: *allowance.MaxCost}.Add(journal.Spend{Cost: -used.Cost})
		p.Remaining.Cost = new(max(left.Cost, 0))
	}
	return p
}
