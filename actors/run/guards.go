package run

import (
	"fmt"
	"slices"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/guard"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/offer"
	"github.com/psych-systems/psych-go/output"
)

// guards detects repeated or failing calls, and results that are too large. It depends only on
// the journal, so a resumed Run is guarded in the same way.
type guards struct {
	ledger guard.Ledger
	// notes holds the warnings that are appended to results, by call ID.
	notes map[string]string
	// turn is the last turn that was evaluated.
	turn int
	// truncated means that the model has seen only part of some result.
	truncated bool
	// sawHistory means that truncated covers the results of earlier Runs.
	sawHistory bool
	// err is the reason to fail the Run, or nil.
	err error
}

// observe evaluates the calls of a turn once all of them have finished.
func (g *guards) observe(log *journal.State, byClient bool) {
	if !g.sawHistory && !log.Queued { // a continued conversation may already contain truncated results
		g.sawHistory = true
		g.truncated = slices.ContainsFunc(log.Conversation, func(message model.Message) bool {
			_, cut := output.Show(message.Text, message.CallID, output.Limits{})
			return message.Role == model.RoleTool && (cut || message.Full != nil)
		})
	}
	if byClient {
		return // no further turn follows
	}
	if g.turn >= log.Turn || !log.Answered || !log.Settled() || len(log.Calls) == 0 {
		return
	}
	g.turn, g.ledger.Rules = log.Turn, guard.Rules(log.Started.Guard)
	calls := make([]guard.Call, len(log.Calls))
	for i, call := range log.Calls {
		finished := call.Finished
		calls[i] = guard.Call{
			Name: finished.Name, Arguments: call.Arguments, Outcome: guard.Outcome(finished.Outcome), Result: finished.Result,
		}
		if finished.Error != nil {
			calls[i].Kind, calls[i].Error = finished.Error.Kind, finished.Error.Message
		}
		if finished.Full != nil { // an excerpt names its call, so equal results have different ones
			calls[i].Result, g.truncated = finished.Full.Digest, true
		} else if _, cut := output.Show(finished.Result, call.CallID, output.Limits{}); cut {
			g.truncated = true
		}
	}
	for i, note := range g.ledger.Settled(calls) {
		if note == "" {
			continue
		}
		if g.notes == nil {
			g.notes = map[string]string{}
		}
		g.notes[log.Calls[i].CallID] = note
	}
	g.err = g.ledger.Exhausted()
}

// check returns an error if a tool is disabled because it has failed repeatedly.
func (g *guards) check(tool offer.Tool) error {
	why, withheld := g.ledger.Withheld(tool.Public)
	if !withheld {
		return nil
	}
	return failure.New(failure.KindAccessDenied, why, nil)
}

// findResult returns the tool result whose call ID is handle. The returned text may be only an excerpt.
func findResult(log *journal.State, handle string) (model.Message, error) {
	for _, message := range log.Conversation {
		if message.Role == model.RoleTool && message.CallID == handle {
			return message, nil
		}
	}
	return model.Message{}, failure.New(failure.KindInvalidArguments,
		fmt.Sprintf("this run has no result with handle %q; use the handle shown in the truncated result", handle), nil)
}
