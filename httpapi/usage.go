package httpapi

import (
	"cmp"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/internal/base/timezone"
	"github.com/psych-systems/psych-go/model"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/journal"
)

const defaultUsageDays, maxUsageRows = 31, 50_000

// readUsage reports usage totals. They cover all principals of a tenant, so the caller needs the admin,
// approver or operator role.
func (a *API) readUsage(r request) (response, error) {
	operator := r.caller.Is(access.Operator)
	own := r.caller.Scope.Tenant
	if !operator && !r.caller.Is(access.Admin) && !r.caller.Is(access.Approver) {
		return response{}, forbidden("usage reports require the admin, approver or operator role")
	}
	query, err := usageQuery(r)
	if err != nil {
		return response{}, err
	}
	if !operator {
		query.Tenant = cmp.Or(query.Tenant, own)
		if query.Tenant != own || own == "" {
			return response{}, forbidden("only an operator may read another tenant's usage")
		}
	}
	rows, err := a.runs.Usage(r.Context(), query)
	if len(rows) > maxUsageRows {
		err = invalid("the report has more than %d rows; narrow tenant, since or until, or shorten group_by", maxUsageRows)
	}
	return response{body: struct {
		Usage   []journal.UsageTotal    `json:"usage"`
		Total   journal.UsageTotal      `json:"total"`
		Budgets map[string]model.Budget `json:"budgets,omitempty"`
	}{append([]journal.UsageTotal{}, rows...), sumUsage(rows), a.budgets(query.Tenant, rows)}}, err
}

// budgets returns a map from a tenant's name to its budget. The map covers the tenant that the argument queried names,
// and each tenant that appears in rows. It omits a tenant that has no budget.
func (a *API) budgets(queried string, rows []journal.UsageTotal) map[string]model.Budget {
	budgets := map[string]model.Budget{}
	add := func(tenant string) {
		if budget := a.engine.Planes.Budget(tenant); tenant != "" && budget != (model.Budget{}) {
			budgets[tenant] = budget
		}
	}
	add(queried)
	for _, row := range rows {
		add(row.Tenant)
	}
	return budgets
}

func usageQuery(r request) (query journal.UsageQuery, err error) {
	values := r.URL.Query()
	groups := cmp.Or(strings.Join(values["group_by"], ","), "tenant,spec,model,day")
	query = journal.UsageQuery{
		Tenant:  values.Get("tenant"),
		Spec:    values.Get("spec"),
		Model:   values.Get("model"),
		Limit:   maxUsageRows + 1,
		GroupBy: strings.Fields(strings.ReplaceAll(groups, ",", " ")),
	}
	if query.Since, err = usageTime("since", values.Get("since")); err != nil {
		return query, err
	}
	if query.Until, err = usageTime("until", values.Get("until")); err != nil {
		return query, err
	}
	if values.Get("since") == "" {
		query.Since = cmp.Or(query.Until, time.Now()).UTC().Add(-time.Nanosecond).AddDate(0, 0, 1-defaultUsageDays)
	}
	if values.Get("until") != "" && !query.Until.After(query.Since) {
		return query, invalid("until is exclusive and must be after since")
	}
	return query, nil
}

func usageTime(name, value string) (time.Time, error) {
	if at, ok := timezone.ParseBound(value); ok || value == "" {
		return at, nil
	}
	return time.Time{}, invalid("%s must be a date, such as 2026-01-31, or an RFC 3339 time", name)
}

func sumUsage(rows []journal.UsageTotal) (sum journal.UsageTotal) {
	for _, row := range rows {
		sum.Requests += row.Requests
		sum.EstimatedRequests += row.EstimatedRequests
		sum.UnpricedRequests += row.UnpricedRequests
		sum.InputTokens += row.InputTokens
		sum.OutputTokens += row.OutputTokens
		sum.CacheReadTokens += row.CacheReadTokens
		sum.CacheWriteTokens += row.CacheWriteTokens
		sum.ReasoningTokens += row.ReasoningTokens
		sum.Spend = sum.Add(row.Spend)
	}
	return sum
}
