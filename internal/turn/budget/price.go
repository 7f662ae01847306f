package budget

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// FindPrice returns the price of the model with the given name. It prefers an entry with exactly that name, and
// otherwise uses the longest matching pattern. For example, "gpt-5-mini" gets the price of "gpt-5*" rather than that of
// "gpt-*".
func FindPrice(prices model.Prices, name string) (price model.Price, found bool) {
	if price, found = prices[name]; found {
		return price, true
	}
	longest := -1
	for pattern, candidate := range prices {
		if prefix, ok := strings.CutSuffix(pattern, "*"); ok && len(prefix) > longest && strings.HasPrefix(name, prefix) {
			price = candidate
			longest = len(prefix)
		}
	}
	return price, longest >= 0
}

// ErrUnpriced is wrapped by the error of a request that a max_cost does not allow because its model has no price.
var ErrUnpriced = errors.New("the model has no price")

// HasPrice reports whether a model of an endpoint has a price.
func (e *Enforcer) HasPrice(endpoint, name string) bool {
	_, found := FindPrice((*e.prices.Load())[endpoint], name)
	return found
}

// SetPrices replaces the prices, which are keyed by endpoint name. If one is invalid, it fails
// with [failure.SpecInvalid] and changes nothing.
func (e *Enforcer) SetPrices(prices map[string]model.Prices) error {
	copied := make(map[string]model.Prices, len(prices))
	for endpoint, models := range prices {
		endpoint = cmp.Or(endpoint, policy.DefaultModel)
		copied[endpoint] = model.Prices{}
		for name, price := range models {
			if problem := policy.PriceProblem(name, price); problem != "" {
				return failure.New(failure.KindSpecInvalid, fmt.Sprintf("model endpoint %q: the price of %q %s", endpoint, name, problem), nil)
			}
			price.CacheRead = new(valueOr(price.CacheRead, price.Input))
			price.CacheWrite = new(valueOr(price.CacheWrite, price.Input))
			price.CacheWrite1h = new(valueOr(price.CacheWrite1h, *price.CacheWrite))
			copied[endpoint][name] = price
		}
	}
	e.prices.Store(&copied)
	return nil
}

// markUnpriced marks the entries of model requests that a Run's cost omits although their endpoint has prices, and gives
// each a warning. It modifies entries, and returns it.
func (e *Enforcer) markUnpriced(entries []journal.Entry) []journal.Entry {
	for i, entry := range entries {
		switch entry := entry.(type) {
		case journal.ModelCallFinished:
			if missing := e.missingPrice(entry.Endpoint, entry.Model); missing != nil {
				entry.Unpriced = true
				entries[i] = journal.WithWarnings(entry, *missing)
			}
		case journal.ModelCallDiscarded:
			if missing := e.missingPrice(entry.Endpoint, entry.Model); missing != nil {
				entry.Unpriced = true
				entries[i] = journal.WithWarnings(entry, *missing)
			}
		case journal.ContextCompacted:
			if missing := e.missingPrice(entry.Endpoint, entry.Model); missing != nil {
				entry.Unpriced = true
				entries[i] = journal.WithWarnings(entry, *missing)
			}
		}
	}
	return entries
}

// missingPrice returns a warning if an endpoint has prices, but none for the named model. name is "" for a compaction that
// needed no request.
func (e *Enforcer) missingPrice(endpoint, name string) *model.Warning {
	prices := (*e.prices.Load())[cmp.Or(endpoint, policy.DefaultModel)]
	if _, priced := FindPrice(prices, name); priced || len(prices) == 0 || name == "" {
		return nil
	}
	subject := warning.Model(endpoint, name)
	return new(warning.CostIncomplete.New(subject, "the cost omits the requests to the model %s, which has no price", subject))
}

func costOf(price model.Price, usage model.Usage) float64 {
	writes := valueOr(usage.CacheWrite, 0)
	writePrice := valueOr(price.CacheWrite, price.Input)
	oneHour := min(valueOr(usage.CacheWrite1h, 0), writes)
	perMillion := float64(valueOr(usage.Input, 0))*price.Input + float64(valueOr(usage.Output, 0))*price.Output +
		float64(valueOr(usage.CacheRead, 0))*valueOr(price.CacheRead, price.Input) +
		float64(writes-oneHour)*writePrice + float64(oneHour)*valueOr(price.CacheWrite1h, writePrice)
	return journal.Spend{}.Add(journal.Spend{Cost: perMillion / 1e6}).Cost
}

func valueOr[T any](value *T, fallback T) T {
	if value == nil {
		return fallback
	}
	return *value
}
