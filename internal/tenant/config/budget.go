package config

import (
	"github.com/psych-systems/psych-go/internal/base/strictyaml"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/model"
)

// Price is what a model charges per million tokens.
type Price struct {
	// Input is the price of a million uncached input tokens.
	Input *float64 `yaml:"input,nonnull"`
	// Output is the price of a million output tokens, reasoning included.
	Output *float64 `yaml:"output,nonnull"`
	// CacheRead and CacheWrite are the prices of cached input. They default to Input.
	CacheRead  *float64 `yaml:"cache_read"`
	CacheWrite *float64 `yaml:"cache_write"`
	// CacheWrite1h is the price of writes to the one-hour cache. It defaults to CacheWrite.
	CacheWrite1h *float64 `yaml:"cache_write_1h"`
}

// Prices returns the prices of all endpoints, by endpoint name.
func (c Config) Prices() map[string]model.Prices {
	prices := map[string]model.Prices{}
	if c.Model != nil {
		prices[policy.DefaultModel] = c.Model.prices()
	}
	for name, endpoint := range c.Models {
		prices[name] = endpoint.prices()
	}
	return prices
}

// prices omits incomplete entries, which validatePrices reports.
func (m Model) prices() model.Prices {
	if m.Prices == nil {
		return nil
	}
	prices := model.Prices{}
	for name, p := range m.Prices {
		if p.Input != nil && p.Output != nil {
			prices[name] = model.Price{
				Input:        *p.Input,
				Output:       *p.Output,
				CacheRead:    p.CacheRead,
				CacheWrite:   p.CacheWrite,
				CacheWrite1h: p.CacheWrite1h,
			}
		}
	}
	return prices
}

func (m Model) validatePrices(path string, found *strictyaml.Problems) {
	complete := m.prices()
	for name := range m.Prices {
		problem := "needs both input and output; write 0 for free tokens"
		if price, ok := complete[name]; ok {
			problem = policy.PriceProblem(name, price)
		}
		if problem != "" {
			found.Add(strictyaml.Join(path+".prices", name), "the price of %.80q %s", name, problem)
		}
	}
}

// addProblems adds the validation errors of one tenant setting to found. The problems map is keyed by field
// path.
func addProblems(path, setting string, problems map[string]string, found *strictyaml.Problems) {
	for field, problem := range problems {
		found.Add(path+"."+setting+"."+field, "%s.%s %s", setting, field, problem)
	}
}
