package model

// Price is what a model charges per million tokens. All prices and cost limits of a deployment
// use one currency.
type Price struct {
	// Input is the price of uncached input. Output also applies to reasoning tokens.
	Input, Output float64
	// CacheRead and CacheWrite default to Input.
	CacheRead, CacheWrite *float64
	// CacheWrite1h is the price of writes to the one-hour cache. It defaults to CacheWrite.
	CacheWrite1h *float64
}

// Prices holds the prices of one endpoint. A key is a model ID, or a prefix followed by "*".
// An exact match takes precedence, then the longest prefix.
type Prices map[string]Price

// Budget limits a tenant's model usage. The zero value is unlimited.
type Budget struct {
	// Daily applies to each calendar day in UTC.
	Daily Allowance `json:"daily,omitzero" yaml:"daily,nonnull"`
	// Monthly applies to each calendar month in UTC.
	Monthly Allowance `json:"monthly,omitzero" yaml:"monthly,nonnull"`
	// PerUser also limits each of the tenant's users. Runs without a principal count only for the tenant.
	PerUser UserBudget `json:"per_user,omitzero" yaml:"per_user,nonnull"`
}

// UserBudget limits the model usage of one user. The zero value is unlimited.
type UserBudget struct {
	// Daily applies to each calendar day in UTC.
	Daily Allowance `json:"daily,omitzero" yaml:"daily,nonnull"`
	// Monthly applies to each calendar month in UTC.
	Monthly Allowance `json:"monthly,omitzero" yaml:"monthly,nonnull"`
}

// Allowance is the budget of one period. A nil field is unlimited.
type Allowance struct {
	// MaxTokens limits the sum of input, cached and output tokens. 0 permits no request.
	MaxTokens *int64 `json:"max_tokens,omitempty" yaml:"max_tokens,nonnull"`
	// MaxCost limits the cost, and forbids models without a price. 0 permits no request.
	MaxCost *float64 `json:"max_cost,omitempty" yaml:"max_cost,nonnull"`
}

// Tokens returns the sum of input, cached and output tokens.
func (u Usage) Tokens() int64 {
	var total int64
	for _, count := range []*int64{u.Input, u.CacheRead, u.CacheWrite, u.Output} {
		if count != nil {
			total += *count
		}
	}
	return total
}
