package journal

// TakeoverStarted records that a process claimed a Run whose owner's lease had expired. It is written before
// the log is loaded, so that the attempt is counted even if loading the log crashes the process.
// [RunContinued] follows.
type TakeoverStarted struct {
	Owner string `json:"owner"`
	// Attempt counts the takeovers since the Run last made progress, from 1.
	Attempt int `json:"attempt"`
}

// Type is [TypeTakeoverStarted].
func (TakeoverStarted) Type() Type { return TypeTakeoverStarted }

// IsProgress reports whether an entry shows that the Run's owner survived a step, which resets
// [State.Takeovers]. The entries that a new owner writes before any real work do not count.
func IsProgress(entry Entry) bool {
	switch entry := entry.(type) {
	case ToolCallFinished:
		return entry.Outcome == OutcomeOK || entry.Outcome == OutcomeError
	case ModelCallFinished, ContextCompacted, TaskStarted, ChildFinished, Suspended, RetryScheduled:
		return true
	default:
		return false
	}
}
