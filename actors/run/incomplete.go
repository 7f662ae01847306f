package run

import "github.com/psych-systems/psych-go/journal"

// observe releases the streamed text of a response once the journal has that response, and updates t.pace.
func (t *turnRunner) observe(entry journal.Entry) {
	switch entry := entry.(type) {
	case journal.OutputRejected:
		t.pace.repairTurn = entry.Turn + 1
	case journal.ModelCallFinished:
		t.streamed = nil
		if t.reportsEarly() {
			t.pace.forecast.Observe(entry, t.log)
		}
	}
}

// withIncompleteText completes the last record of a Run that was cancelled or ran out of time. If the model was responding, it
// adds the text so far. That may be the whole response, if the cancellation was stored before the response could be.
func (t *turnRunner) withIncompleteText(end journal.RunFinished) journal.RunFinished {
	if end.State == journal.StateAborted || t.timedOut {
		end.IncompleteText = t.streamed.Answer()
	}
	return end
}
