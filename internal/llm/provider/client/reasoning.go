package client

// ReasoningStream passes a response's readable reasoning to the caller, with a blank line between its sections.
type ReasoningStream struct {
	// Deliver is the request's OnReasoning. If it is nil, the stream discards everything.
	Deliver func(delta string)
	// started is set once a delta has been delivered, and ended if the section of that delta has ended since.
	started, ended bool
}

// Add delivers the next delta of the current section.
func (r *ReasoningStream) Add(delta string) {
	if r.Deliver == nil || delta == "" {
		return
	}
	if r.ended {
		delta = "\n\n" + delta
	}
	r.started = true
	r.ended = false
	r.Deliver(delta)
}

// EndSection makes the next delta start a new paragraph.
func (r *ReasoningStream) EndSection() { r.ended = r.started }

// WantsSummaries reports whether the request should ask the provider for summaries of the model's reasoning.
func (r Request) WantsSummaries() bool {
	return r.OnReasoning != nil && r.ReasoningEffort != "none" && !r.Quirks.Has(NoSummaries)
}

// trackReasoning wraps the request's callbacks, so that s.reasoned specifies whether the caller holds reasoning of the
// current attempt.
func (s *session) trackReasoning() {
	deliver := s.request.OnReasoning
	reset := s.request.OnReset
	if deliver == nil || reset == nil {
		return
	}
	s.request.OnReasoning = func(delta string) {
		s.reasoned = true
		deliver(delta)
	}
	s.request.OnReset = func() {
		s.reasoned = false
		reset()
	}
}

// discardReasoning is called at the start of each attempt. The endpoint has already reset an earlier attempt that
// delivered text, but it does not know about one that failed while the model was still reasoning.
func (s *session) discardReasoning() {
	if s.reasoned {
		s.request.OnReset()
	}
}
