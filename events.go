package psych

import (
	"context"
	"iter"

	"github.com/psych-systems/psych-go/internal/engine/live"
	"github.com/psych-systems/psych-go/journal"
)

// Follow is like [Runs.Follow], but does not poll the store while the Run executes in this process. It does not check the
// owner; pass an ID from a request to [User.Find] first. Prefer it to [Runtime.Events] if you need the records and no
// live text, as for copying a Run to an audit log.
func (r *Runtime) Follow(ctx context.Context, id string, after int64) iter.Seq2[journal.Record, error] {
	return r.engine.Follow(ctx, id, after)
}

// The types of the events that are not records.
const (
	// EventTextDelta appends Text to the current model response.
	EventTextDelta = live.TextDelta
	// EventReasoningDelta appends Reasoning to that of the current model response. It needs show_reasoning in the Spec.
	EventReasoningDelta = live.ReasoningDelta
	// EventTextReset discards the text and reasoning of the current model response.
	EventTextReset = live.TextReset
	// EventToolProgress carries a server's report on a call in flight.
	EventToolProgress = live.ToolProgress
)

// Event is a record or a live update of a Run; see [User.Events].
type Event struct {
	// Type is [EventTextDelta], [EventReasoningDelta], [EventTextReset], [EventToolProgress] or the type of Record.
	Type journal.Type
	// Record is zero for a live update. Its slices and maps may be shared with the runtime, and must not be modified.
	Record journal.Record
	// Turn is the Run's current turn; 0 before the first.
	Turn int
	// Text is set only for [EventTextDelta], so it never holds reasoning.
	Text     string
	Progress Progress
	// Reasoning is set only for [EventReasoningDelta].
	Reasoning string
}

// Events yields a Run's records after a sequence number, together with the model's text as it streams and the progress of
// tool calls. It does not check the owner; for an ID from a request, use [User.Events]. It continues while the Run is
// suspended, and stops when the Run finishes, when ctx is done, or after yielding an error. To continue later, pass the
// sequence number of the last record received.
//
// Prefer it to [Runtime.Stream] if you show tool calls and their progress, or must continue from a position.
//
// At each [journal.ModelCallFinished] record, the deltas since the previous response or reset add up to
// exactly that record's Text and Reasoning. A slow caller receives larger deltas and may miss progress reports;
// it never delays the Run. If the Run executes neither in this process nor in its cluster, each response arrives as one
// delta and there are no progress reports.
func (r *Runtime) Events(ctx context.Context, id string, after int64) iter.Seq2[Event, error] {
	return r.Watch(ctx, id, after, journal.DetailWhole)
}

// Watch is like [Runtime.Events], but reads no more of each record than detail requires. It does not check the owner;
// pass an ID from a request to [User.Find] first. Prefer it if you do not need the tools' results, which can be large:
// [journal.DetailOutline] omits them.
func (r *Runtime) Watch(ctx context.Context, id string, after int64, detail journal.Detail) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		for event, err := range r.engine.Events(ctx, id, after, detail) {
			if !yield(Event(event), err) {
				return
			}
		}
	}
}
