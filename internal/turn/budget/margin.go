package budget

import (
	"time"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// LimitDeadline is the [journal.TurnStarted.WrapUp] of a Run whose deadline is near.
const LimitDeadline = "deadline"

// denseBytesPerToken gives a high estimate of a text's tokens.
const denseBytesPerToken = 3

// Margin is what a Run with limits.wrap_up has left at the start of a model step. An [Outlook] assumes that the next request
// extends the last one. After a compaction, the request is smaller but misses the prompt cache, and a summary may have taken
// time and budget. So a step that compacts decides again whether its turn is the report.
type Margin struct {
	forecast Forecast
	time     TimePlan
	price    model.Price
	limits   spec.Limits
	used     journal.Spend
	// settled is the limit because of which the turn stays the report whatever its size, or "".
	settled string
}

// Margin returns the margin of the current turn. It returns nil if the Run has no work to report yet. If enforcer is nil,
// models have no prices.
func (f *Forecast) Margin(state *journal.State, definition *spec.Spec, enforcer *Enforcer) *Margin {
	if f.responses == 0 {
		return nil
	}
	m := &Margin{
		forecast: *f,
		time:     f.PlanTime(state, definition),
		price:    f.price(enforcer),
		limits:   definition.Limits,
		used:     SpentByTree(state),
	}
	// In a tree, the usage of other Runs may have led to the report, and a smaller request does not change that.
	isInTree := state.Children > 0 || SharesLimits(state, definition.Limits)
	if state.WrapUp == LimitDeadline || isInTree {
		m.settled = state.WrapUp
	}
	return m
}

// Remaining describes the rest of a step that compacts.
type Remaining struct {
	// Spent is the usage of the summaries that the step has already requested.
	Spent model.Usage
	// CachedBytes and FreshBytes are the input of its remaining requests, with and without the prompt cache.
	CachedBytes, FreshBytes int
	// FixedBytes is further input, with the instructions and tools. Those may still be cached.
	FixedBytes int
	// SummaryBytes is the length of a summary that it is about to request.
	SummaryBytes int
}

// Near returns the limit that the rest of the step will probably reach, or "".
func (m *Margin) Near(now time.Time, r Remaining) string {
	if m.settled != "" {
		return m.settled
	}
	if m.time.IsNear(now) {
		return LimitDeadline
	}
	low := func(bytes int) int64 { return int64(bytes / sparseBytesPerToken) }
	high := func(bytes int) int64 { return int64(bytes / denseBytesPerToken) }
	f := &m.forecast
	used := m.used.Add(journal.Spend{Tokens: r.Spent.Tokens(), Cost: costOf(m.price, r.Spent)})
	least := f.request(m.price, low(r.CachedBytes+r.FixedBytes), low(r.FreshBytes), f.shortestOutput)
	likely := f.request(m.price, high(r.CachedBytes), high(r.FreshBytes+r.FixedBytes), f.output+high(r.SummaryBytes))
	return runThreshold.near(m.limits.MaxTokens, m.limits.MaxCost, used.Add(least), used.Add(likely))
}
