package run

import (
	"fmt"
	"slices"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/guard"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/offer"
	"github.com/psych-systems/psych-go/output"
)

// guards is what the Run's records say of calls that get nowhere, and of results that
// are too large. It is made from the records alone, so that a Run that is continued is
// guarded alike.
type guards struct {
	ledger guard.Ledger
	// notes is what the model reads beneath results, by call id.
	notes map[string]string
	// turn is the last one that was judged.
	turn int
	// large says that a result was shown in part.
	large bool
	// err is why the Run is ended, nil while it is not.
	err error
}

// judge takes the calls of a turn once all have ended.
func (m *machine) judge() {
	g := &m.guards
	if m.log.Seq == 1 { // what was shown in part before, in the conversation that goes on
		g.large = slices.ContainsFunc(m.log.Started.History, func(said model.Message) bool {
			_, cut := output.Show(said.Text, said.CallID, output.Limits{})
			return said.Role == model.RoleTool && (cut || said.Full != nil)
		})
	}
	if m.client != nil {
		return // no further turn follows
	}
	if g.turn >= m.log.Turn || !m.log.Answered || !m.log.Settled() || len(m.log.Calls) == 0 {
		return
	}
	g.turn, g.ledger.Rules = m.log.Turn, guard.Rules(m.log.Started.Guard)
	calls := make([]guard.Call, len(m.log.Calls))
	for i, call := range m.log.Calls {
		ended := call.Finished
		calls[i] = guard.Call{
			Name: ended.Name, Arguments: call.Arguments, Outcome: guard.Outcome(ended.Outcome), Result: ended.Result,
		}
		if ended.Error != nil {
			calls[i].Kind, calls[i].Error = ended.Error.Kind, ended.Error.Message
		}
		if ended.Full != nil { // an excerpt names its call, so equal results have different ones
			calls[i].Result, g.large = ended.Full.Digest, true
		} else if _, cut := output.Show(ended.Result, call.CallID, output.Limits{}); cut {
			g.large = true
		}
	}
	for i, note := range g.ledger.Settled(calls) {
		if note == "" {
			continue
		}
		if g.notes == nil {
			g.notes = map[string]string{}
		}
		g.notes[m.log.Calls[i].CallID] = note
	}
	g.err = g.ledger.Exhausted()
}

// withheld is why a tool is not called any more that has failed again and again; nil
// where it may be.
func (m *machine) withheld(tool offer.Tool) error {
	why, withheld := m.guards.ledger.Withheld(tool.Public)
	if !withheld {
		return nil
	}
	return failure.New(failure.KindAccessDenied, why, nil)
}

// result returns the result with the given handle, which may be an excerpt.
func (m *machine) result(handle string) (model.Message, error) {
	for _, message := range m.log.Conversation {
		if message.Role == model.RoleTool && message.CallID == handle {
			return message, nil
		}
	}
	return model.Message{}, failure.New(failure.KindInvalidArguments,
		fmt.Sprintf("this run has no result with handle %q; use the handle shown in the truncated result", handle), nil)
}
