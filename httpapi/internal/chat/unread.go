package chat

import (
	"context"
	"errors"

	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/core/runlog"
)

// readerSearch finds out whether any model has read the messages that their own Run has not. A Run passes those on, as after an
// interrupt, so they are read once the model of a later Run has responded. Offering to send them again could repeat their work.
type readerSearch struct {
	runs agentrun.Runs
	// line holds the IDs of the Runs on the conversation's current branch, oldest first.
	line []string
	// found is the position in line at which the last search has ended: that of a Run with a response, or len(line).
	found int
}

// leavesUnread reports whether the Run at a position of the line has a message that no model has read. It must be called with
// ascending positions.
func (s *readerSearch) leavesUnread(ctx context.Context, run *runlog.Summary, position int) (bool, error) {
	if run.UnreadCount() == 0 {
		return false, nil
	}
	if s.found <= position {
		for s.found = position + 1; s.found < len(s.line); s.found++ {
			responded, err := s.hasResponse(ctx, s.line[s.found])
			if responded || err != nil {
				return false, err
			}
		}
	}
	return s.found == len(s.line), nil
}

func (s *readerSearch) hasResponse(ctx context.Context, id string) (bool, error) {
	defer membudget.Mark(ctx)()
	run, err := s.runs.Summarize(ctx, id)
	if errors.Is(err, runlog.ErrUnknownRun) { // it has been deleted since the line was read
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return run.Turn > 1 || run.Answered || (run.Finished != nil && run.Finished.IncompleteText != ""), nil
}
