package runlog

import (
	"context"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/memory"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// Summary is a Run's state with the conversation reduced to the IDs of its tool calls. It is enough to report
// the Run's status, to record decisions on its pending approval and input requests, and to finish the Run.
type Summary struct {
	journal.State
	Standing journal.Standing
	// ChangedAt is the time of the last record.
	ChangedAt time.Time

	// waits holds the latest consecutive Suspended records. Standing is computed from all of them together.
	waits []journal.Record
}

// Summarize returns the summary of a Run, or [UnknownRun]. It holds one page at a time, and reads no
// tool results.
func Summarize(ctx context.Context, store journal.Store, id string) (*Summary, error) {
	account := memory.From(ctx).ForOutline()
	defer account.Close()
	summary := &Summary{}
	for record, err := range Each(memory.With(ctx, account), store, id, 0, journal.DetailOutline) {
		if err == nil {
			err = summary.Add(record)
		}
		if err != nil {
			return nil, err
		}
	}
	if summary.Started == nil {
		return nil, UnknownRun(id)
	}
	return summary, nil
}

// Add applies the next record, which may have been read at any detail level.
func (s *Summary) Add(record journal.Record) error {
	if compacted, ok := record.Entry.(journal.ContextCompacted); ok { // it refers to the conversation
		compacted.Compaction = journal.Compaction{}
		record.Entry = compacted
	}
	earlier := s.Conversation
	s.Conversation = nil
	if err := s.Apply(record); err != nil {
		return failure.New(failure.KindInternal, err.Error(), err)
	}
	s.Conversation, s.ChangedAt = earlier, record.At
	if response, ok := record.Entry.(journal.ModelCallFinished); ok {
		for _, call := range response.ToolCalls {
			s.Conversation = append(s.Conversation, model.Message{ToolCalls: []model.ToolCall{{ID: call.CallID}}})
		}
	}
	if record.Entry.Type() == journal.TypeSuspended {
		s.waits = append(s.waits, record)
		s.Standing, _ = s.Standing.After(s.waits)
	} else if standing, changed := s.Standing.After([]journal.Record{record}); changed {
		s.Standing, s.waits = standing, nil
	}
	return nil
}

// Waits returns what a suspended Run waits for.
func (s *Summary) Waits() []journal.Suspended {
	waits := []journal.Suspended{}
	if s.Wait != nil {
		waits = append(waits, *s.Wait)
	}
	for _, call := range s.Waiting() {
		waits = append(waits, *call.Wait)
	}
	return waits
}
