package journal

import (
	"context"
	"math"
	"time"

	"github.com/psych-systems/psych-go/model"
)

// ModelCallDiscarded records the usage of a model request whose response the Run did not keep,
// such as an interrupted one.
type ModelCallDiscarded struct {
	Endpoint string      `json:"endpoint,omitempty"`
	Model    string      `json:"model"`
	Usage    model.Usage `json:"usage"`
	// Cost, UsageEstimated, Unpriced and PerUser are as in [ModelCallFinished].
	Cost           float64 `json:"cost,omitempty"`
	UsageEstimated bool    `json:"usage_estimated,omitempty"`
	Unpriced       bool    `json:"unpriced,omitempty"`
	PerUser        bool    `json:"per_user,omitempty"`
	// WarningDetails is an array of warnings; see [WarningsOf].
	WarningDetails JSON `json:"warning_details,omitempty"`
}

// Type is [TypeModelCallDiscarded].
func (ModelCallDiscarded) Type() Type { return TypeModelCallDiscarded }

// Spend is an amount of model usage.
type Spend struct {
	// Tokens is the sum of input, cached and output tokens.
	Tokens int64   `json:"tokens"`
	Cost   float64 `json:"cost"`
}

// Add returns the sum. It rounds the cost to nine decimal places, so that floating-point error
// does not decide whether a limit is reached.
func (s Spend) Add(other Spend) Spend {
	return Spend{s.Tokens + other.Tokens, math.Round((s.Cost+other.Cost)*1e9) / 1e9}
}

func (s *State) addUsage(usage model.Usage, cost float64) {
	s.Usage = s.Usage.Add(usage)
	s.Cost = Spend{Cost: s.Cost}.Add(Spend{Cost: cost}).Cost
}

// UsageQuery selects and groups usage totals.
type UsageQuery struct {
	// Tenant, Spec and Model select by exact match; empty is any.
	Tenant, Spec, Model string
	// Since and Until select the UTC days that overlap [Since, Until). Zero is unbounded.
	Since, Until time.Time
	// GroupBy lists any of "tenant", "spec", "model" and "day". Without any, the result is one total.
	GroupBy []string
	// Limit is the maximum number of totals; 0 is unlimited.
	Limit int
}

// UsageTotal is the model usage of one group. Dimensions outside the grouping are empty.
type UsageTotal struct {
	Tenant string `json:"tenant,omitempty"`
	Spec   string `json:"spec,omitempty"`
	// Endpoint is grouped together with Model. The default endpoint is "default".
	Endpoint string `json:"endpoint,omitempty"`
	Model    string `json:"model,omitempty"`
	// Day is a date in UTC, such as 2026-01-31.
	Day string `json:"day,omitempty"`
	// Requests counts model requests; a compaction counts as one. EstimatedRequests counts the requests whose
	// usage was estimated.
	Requests          int64 `json:"requests"`
	EstimatedRequests int64 `json:"estimated_requests"`
	// UnpricedRequests counts the requests that Cost omits, because their endpoint has prices, but none for their model.
	UnpricedRequests int64 `json:"unpriced_requests"`
	// The token counts are as in [model.Usage].
	InputTokens      int64 `json:"input_tokens"`
	OutputTokens     int64 `json:"output_tokens"`
	CacheReadTokens  int64 `json:"cache_read_tokens"`
	CacheWriteTokens int64 `json:"cache_write_tokens"`
	ReasoningTokens  int64 `json:"reasoning_tokens"`
	Spend
}

// Reservation sets aside part of a tenant's budget for a model request in flight. It ends when the lease of
// Owner expires, or when the Run's log has a record after Seq other than [CancelRequested], [Resumed], [ChildChanged] or
// [MessageReceived], which can arrive during the request.
type Reservation struct {
	Tenant, RunID, Owner string
	Seq                  int64
	// At selects the day and the month.
	At time.Time
	Spend
	// Principal is the Run's user if the tenant has a budget per user, and otherwise empty.
	Principal string
}

// Balance is a tenant's recorded usage in a day and in its month, and the sum of its reservations.
type Balance struct {
	Day, Month, Reserved Spend
	// User is the balance of [Reservation.Principal], if that is set. A store that leaves it nil cannot enforce a budget
	// per user, and the request fails.
	User *UserBalance
}

// UserBalance is one user's part of a [Balance]. Its usage is that of the records with [ModelCallFinished.PerUser].
type UserBalance struct{ Day, Month, Reserved Spend }

// UsageLedger is the optional interface of a [Store] that supports usage reports and budgets. Append
// atomically adds the usage in its records to the totals. Deleting a Run does not change the totals.
type UsageLedger interface {
	// Usage returns totals, sorted by the dimensions in GroupBy.
	Usage(ctx context.Context, query UsageQuery) ([]UsageTotal, error)
	// ReserveUsage drops the Run's previous reservation and stores the new one if admit returns
	// true. Calls for one tenant are serialized across processes. admit must not block, and is
	// called again if the transaction is retried.
	ReserveUsage(ctx context.Context, reservation Reservation, admit func(Balance) bool) error
	// DeleteUsage deletes at most limit of a tenant's totals and reservations and returns their number.
	DeleteUsage(ctx context.Context, tenant string, limit int) (int64, error)
}
