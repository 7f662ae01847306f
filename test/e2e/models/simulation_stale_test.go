package models_test

import (
	"fmt"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/internal/core/stale"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/narrow"
)

const notStale = "no write after an unseen message"

// rootOf returns the records of the root of a Run's tree.
func (h *history) rootOf(records []journal.Record) []journal.Record {
	started, _ := records[0].Entry.(journal.RunStarted)
	for _, other := range h.runs {
		if started.Parent != nil && other[0].RunID == started.Parent.Root {
			return other
		}
	}
	return records
}

// unreadAt returns the sequence number of the latest message that a root's model had not read at a time, or 0. Many records
// share a virtual time, so a message of exactly that time counts only if inclusive is set.
func unreadAt(root []journal.Record, at time.Time, inclusive bool) (seq int64) {
	for _, record := range root {
		switch record.Entry.(type) {
		case journal.MessageReceived:
			if record.At.Before(at) || (inclusive && record.At.Equal(at)) {
				seq = record.Seq
			}
		case journal.TurnStarted:
			if record.At.Before(at) || (!inclusive && record.At.Equal(at)) {
				seq = 0
			}
		}
	}
	return seq
}

// isRightlyStale reports whether a call of a Run was refused as stale, and the records have a cause for that.
func (h *history) isRightlyStale(records []journal.Record, c *simulatedCall) bool {
	switch {
	case len(c.outcomes) == 0:
		return false
	case c.outcomes[0].Rule == stale.ByMessage:
		return unreadAt(h.rootOf(records), c.finishedAt, true) > 0
	case c.outcomes[0].Rule == stale.ByDenial:
		return slices.ContainsFunc(records, func(record journal.Record) bool {
			decision, isDecision := record.Entry.(journal.Resumed)
			return isDecision && !decision.Approved && !record.At.Before(c.requestedAt)
		})
	default:
		return false
	}
}

// staleWrites describes the writes of a Run that a server has executed, although they started after a message that neither the
// model nor their approver had seen.
func (h *history) staleWrites(records []journal.Record) (found []string) {
	seen := map[string]int64{}
	for _, record := range records {
		switch entry := record.Entry.(type) {
		case journal.Resumed:
			seen[entry.CallID] = entry.Seen
		case journal.ToolCallStarted:
			isWrite := entry.Server != "" && narrow.Class(entry.Class) != narrow.ReadOnly
			isExecuted := h.executions[argumentsOf(entry.Arguments).ID] > 0
			if isWrite && isExecuted && unreadAt(h.rootOf(records), record.At, false) > seen[entry.CallID] {
				found = append(found, fmt.Sprintf("%s: call %s of run %s was executed", notStale, entry.CallID, record.RunID))
			}
		}
	}
	return found
}
