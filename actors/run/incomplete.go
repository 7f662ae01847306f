package run

import "github.com/psych-systems/psych-go/journal"

// observe releases the streamed text of a response once the journal has that response.
func (t *turnRunner) observe(entry journal.Entry) {
	if entry.Type() == journal.TypeModelCallFinished {
		t.streamed = nil
	}
}

// withIncompleteText completes the last record of a cancelled Run. If the model was responding at that time, it adds the
// text so far. That may be the whole response, if the cancellation was stored before the response could be.
func (t *turnRunner) withIncompleteText(end journal.RunFinished) journal.RunFinished {
	if end.State == journal.StateAborted {
		end.IncompleteText = t.streamed.Answer()
	}
	return end
}
