package httpapi

import (
	"cmp"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/model"
)

// maxCountedRuns limits the Runs that [API.countWarnings] counts for one code.
const maxCountedRuns = 100

// countWarnings responds with the number of Runs that have each warning, the most frequent first. It accepts the filters
// of listRuns.
func (a *API) countWarnings(r request) (response, error) {
	type counted struct {
		Code  string `json:"code"`
		Cause string `json:"cause"`
		Runs  int    `json:"runs"`
		More  bool   `json:"more,omitempty"`
	}
	filter, err := a.runFilter(r)
	if err != nil {
		return response{}, err
	}
	if filter.Text != "" { // it has no index, and would scan the Runs once for each code
		return response{}, invalid("warnings cannot be counted by q; use the other filters")
	}
	if filter.Since.IsZero() {
		filter.Since = cmp.Or(filter.Until, time.Now()).Add(-24 * time.Hour)
	}
	codes := warning.RecordedCodes()
	if filter.Warning != "" {
		codes = []string{string(filter.Warning)}
	}
	filter.Limit = maxCountedRuns + 1
	var found []counted
	for _, code := range codes {
		filter.Warning = model.WarningCode(code)
		runs, err := a.runs.SearchForDisplay(r.Context(), filter)
		if err != nil {
			return response{}, err
		}
		if len(runs) > 0 {
			row, _ := warning.Find(filter.Warning)
			found = append(found, counted{code, row.Cause, min(len(runs), maxCountedRuns), len(runs) > maxCountedRuns})
		}
	}
	slices.SortStableFunc(found, func(a, b counted) int { return cmp.Compare(b.Runs, a.Runs) })
	return listOf("warnings", found), nil
}
