package provider

import (
	"slices"
	"sync"

	"github.com/psych-systems/psych-go/model"
)

// Bill lists the HTTP requests that built-in clients have sent for one model call, with what each response has used so far.
// A response that is stopped or breaks off never becomes a [model.Response], but the provider still charges for it.
//
// A Bill is safe for concurrent use. The zero value is empty, and a nil Bill records nothing.
type Bill struct {
	mu       sync.Mutex
	attempts []Attempt
}

// Attempt is one HTTP request to a model.
type Attempt struct {
	State AttemptState
	// Request is what was sent. It differs from the Run's request for a probe, and for the rest of a paused response.
	Request model.Request
	// Usage is what the endpoint has reported so far.
	Usage model.Usage
	// OutputBytes is the size of the text, reasoning and tool calls that have arrived.
	OutputBytes int
	// OutputIsCounted means that no output has arrived since the endpoint last reported its output tokens.
	OutputIsCounted bool
}

// AttemptState specifies whether an [Attempt] has ended, and how.
type AttemptState int

// The states.
const (
	// InFlight means that the attempt has not ended.
	InFlight AttemptState = iota
	// Free means that the attempt failed before the model started to respond.
	Free
	// Broken means that the attempt failed after the model had started to respond.
	Broken
	// Complete means that the client returns the attempt's usage, in [model.Response.Usage] or ExtraUsage.
	Complete
)

// Add appends an attempt, and returns its index for [Bill.Set].
func (b *Bill) Add(attempt Attempt) int {
	if b == nil {
		return 0
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.attempts = append(b.attempts, attempt)
	return len(b.attempts) - 1
}

// Set replaces the attempt at an index.
func (b *Bill) Set(index int, attempt *Attempt) {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.attempts[index] = *attempt
}

// Attempts returns a copy of the attempts, oldest first.
func (b *Bill) Attempts() []Attempt {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.attempts)
}
