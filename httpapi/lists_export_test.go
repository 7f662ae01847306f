package httpapi

import (
	"net/http"

	"github.com/psych-systems/psych-go/internal/base/membudget"
)

// ListWithinBudget returns a handler that responds with a list as the route with the pattern would, on a memory budget.
func ListWithinBudget(pattern string, bytes int64, list func() []string) http.HandlerFunc {
	a, budget := New(Options{}), membudget.New(bytes)
	do := a.withinBudget(pattern, func(*API, request) (response, error) { return listOf("items", list()), nil })
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, done := budget.Ensure(r.Context(), "acme")
		defer done()
		if result, _ := do(a, request{Request: r.WithContext(ctx)}); result.stream != nil {
			result.stream(w)
		} else {
			writeJSON(w, http.StatusOK, result.body)
		}
	}
}
