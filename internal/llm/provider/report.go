package provider

import "sync"

// Report holds what a built-in client tells a Run about one request, beyond its model.Response. Any other client
// leaves it empty.
type Report struct {
	// Verbatim means that all of the response's text is the answer, even if it has tags such as <think>. It is set
	// before any text is delivered.
	Verbatim bool
	// SeparatesReasoning means that the host sends reasoning apart from the text. A closing tag without an opening tag
	// is then part of the answer. It is set before any text is delivered.
	SeparatesReasoning bool
	// EndedTurn means that the response has the stop reason end_turn, and comes from a host of Anthropic's API.
	EndedTurn bool
	// Blocked means that later requests with the same messages will probably be refused too. Either a content filter has
	// rejected the request or stopped the response before any output, or the response has Claude's stop reason "refusal".
	Blocked bool
	// GuardrailIntervened means that a guardrail, which the operator has put in front of the model, has blocked or masked
	// content. It is also set if the request then failed.
	GuardrailIntervened bool
	// DiscardedMedia means that the response had images or audio, which the client does not return.
	DiscardedMedia bool
}

// Reporter carries all that a built-in client passes back to a Run besides its response: a [Report], and what the Run's
// queue needs ([Queued]). It is safe for concurrent use, because a program's own port may call several clients.
// The zero value is empty.
type Reporter struct {
	mu     sync.Mutex
	report Report
	queued Queued
}

// Update changes the report. It does nothing if r is nil.
func (r *Reporter) Update(change func(*Report)) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	change(&r.report)
}

// Report returns what has been reported so far. r may be nil.
func (r *Reporter) Report() Report {
	if r == nil {
		return Report{}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.report
}
