package httpapi

import (
	"cmp"
	"time"
)

// readStats returns totals of Runs, grouped by start time. It accepts the filters of listRuns, and a "step"
// parameter for the length of each interval.
func (a *API) readStats(r request) (response, error) {
	step, err := time.ParseDuration(cmp.Or(r.URL.Query().Get("step"), "1h"))
	if err != nil || step < time.Second {
		return response{}, invalid("step must be a duration of at least one second, such as 5m or 1h")
	}
	filter, err := a.runFilter(r, "step")
	if err != nil {
		return response{}, err
	}
	if filter.Until.IsZero() {
		filter.Until = time.Now().UTC()
	}
	if filter.Since.IsZero() {
		filter.Since = filter.Until.Add(-24 * time.Hour)
	}
	buckets, err := a.Runtime.Runs().Stats(r.Context(), filter, step)
	return listOf("buckets", buckets), err
}
