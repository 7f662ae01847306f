package run

import (
	"slices"

	"github.com/psych-systems/psych-go/internal/storage/runstore"
)

// FinishAnswers is like [HandOverAll], but a Run first waits for its model request in flight, and finishes if the response
// is its answer. It may be repeated, and a later HandOverAll ends the wait.
type FinishAnswers struct {
	// Except holds the sorted IDs of the Runs that continue as usual, with their sub-agents.
	Except []string
}

// Keeps reports whether a Run continues as usual. The receiver may be nil.
func (f *FinishAnswers) Keeps(id string) bool {
	for ; f != nil && id != ""; id = runstore.ParentID(id) {
		if _, found := slices.BinarySearch(f.Except, id); found {
			return true
		}
	}
	return false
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
