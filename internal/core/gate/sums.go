package gate

import (
	"time"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/core/totals"
)

// RuleOf returns the rule that adds to a stored total at the time now. It returns nil if the rule has been removed, if
// its field per has changed, or if its current period is not that of the total.
func (r Rules) RuleOf(id totals.ID, now time.Time) *approval.Rule {
	list := r.Tenant
	if id.TopLevel {
		list = r.Process.custom
	}
	if list == nil {
		return nil
	}
	for i := range list.totals {
		rule := &list.totals[i].Rule
		isPerUser := rule.Total.Per == perUser
		if rule.Name == id.Rule && isPerUser == id.PerUser && (Tally{Now: now}).period(rule.Total).Name == id.Period {
			return rule
		}
	}
	return nil
}
