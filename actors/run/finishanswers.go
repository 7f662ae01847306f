package run

// FinishAnswers is like [HandOverAll], but a Run first waits for its model request in flight, and finishes if the response
// is its answer. It may be repeated, and a later HandOverAll ends the wait.
type FinishAnswers struct {
	// Except holds the sorted IDs of the Runs that continue as usual.
	Except []string
}

func (w *waiter) onFinishAnswers() []effect {
	switch {
	case w.handingOver || w.awaitsResponse || w.client != nil:
		return nil
	case w.state == Thinking:
		w.awaitsResponse = true
		return nil
	default:
		return w.onHandOver()
	}
}
