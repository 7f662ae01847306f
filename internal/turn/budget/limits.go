package budget

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/totals"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// ErrExhausted is wrapped by the error of a request that a limit or a budget does not allow. The same would apply to a
// fallback model, so the caller does not try one.
var ErrExhausted = errors.New("a usage limit was reached")

// Spent returns a Run's recorded usage.
func Spent(state *journal.State) journal.Spend {
	return journal.Spend{Tokens: state.Usage.Tokens(), Cost: state.Cost}
}

// Overrun returns [failure.BudgetExceeded] if a Run has used more than its limits permit. Exactly reaching a limit is no
// overrun, although it leaves nothing for another request.
func Overrun(limits spec.Limits, used journal.Spend) error {
	overTokens := limits.MaxTokens > 0 && used.Tokens > limits.MaxTokens
	overCost := limits.MaxCost > 0 && used.Cost > limits.MaxCost
	if overTokens || overCost {
		return checkRun(limits, used)
	}
	return nil
}

// checkRun fails with [failure.BudgetExceeded] if used has reached the max_tokens or max_cost in limits, so that the
// Run may not send another model request.
func checkRun(limits spec.Limits, used journal.Spend) error {
	var allowance model.Allowance
	if limits.MaxTokens > 0 {
		allowance.MaxTokens = &limits.MaxTokens
	}
	if limits.MaxCost > 0 {
		allowance.MaxCost = &limits.MaxCost
	}
	if limit := reached(allowance, used); limit != "" {
		return failure.New(failure.KindBudgetExceeded, "the run reached limits."+limit+"; raise the limit in the Spec", ErrExhausted)
	}
	return nil
}

// checkTenant fails with [failure.BudgetExceeded] if the tenant's recorded usage in balance, plus extra, has reached
// its daily or monthly budget. now determines the time of the reset, which the error states.
func checkTenant(budget model.Budget, balance journal.Balance, extra journal.Spend, now time.Time) error {
	return checkPeriods("the tenant reached budget.", budget.Daily, budget.Monthly, balance.Day.Add(extra), balance.Month.Add(extra), now)
}

// checkUser is like checkTenant, for the budget of one user.
func checkUser(budget model.UserBudget, balance journal.UserBalance, extra journal.Spend, now time.Time) error {
	return checkPeriods("the user reached budget.per_user.", budget.Daily, budget.Monthly, balance.Day.Add(extra), balance.Month.Add(extra), now)
}

// checkPeriods fails if the usage of the day or the month has reached its allowance. The error starts with prefix.
func checkPeriods(prefix string, daily, monthly model.Allowance, day, month journal.Spend, now time.Time) error {
	exhausted := func(setting string, period totals.Period) error {
		message := fmt.Sprintf("%s%s; raise the budget or retry after %s", prefix, setting, period.End.Format(time.RFC3339))
		return failure.New(failure.KindBudgetExceeded, message, ErrExhausted)
	}
	if limit := reached(monthly, month); limit != "" {
		return exhausted("monthly."+limit, totals.Month(now))
	}
	if limit := reached(daily, day); limit != "" {
		return exhausted("daily."+limit, totals.Day(now))
	}
	return nil
}

// reached describes the first limit that is used up, as in "max_tokens (used 1200 of 1000)". It returns "" if none is.
func reached(allowance model.Allowance, used journal.Spend) string {
	decimal := func(cost float64) string { return strconv.FormatFloat(cost, 'f', -1, 64) }
	switch {
	case allowance.MaxTokens != nil && used.Tokens >= *allowance.MaxTokens:
		return fmt.Sprintf("max_tokens (used %d of %d)", used.Tokens, *allowance.MaxTokens)
	case allowance.MaxCost != nil && used.Cost >= *allowance.MaxCost:
		return fmt.Sprintf("max_cost (used %s of %s)", decimal(used.Cost), decimal(*allowance.MaxCost))
	default:
		return ""
	}
}
