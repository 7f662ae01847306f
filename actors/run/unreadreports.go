package run

import (
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// addUnreadReports handles a Run that reaches a limit of tokens or cost before its model has responded to the reports of its
// sub-agents. Those have been paid for, so they become the Run's text. entries are those that finish the Run.
func (m *machine) addUnreadReports(entries []journal.Entry) {
	end := entries[len(entries)-1].(journal.RunFinished)
	isOverBudget := end.Error != nil && end.Error.Kind == failure.KindBudgetExceeded
	last := lastResponseAt(m.log.Conversation)
	if !isOverBudget || end.Text != "" || last < 0 {
		return
	}
	results := map[string]string{}
	for _, message := range m.log.Conversation[last+1:] {
		if message.Role == model.RoleUser && m.log.Turn <= 1 { // the response is that of an earlier Run
			return
		}
		if message.Role == model.RoleTool && !message.Failed {
			results[message.CallID] = message.Text
		}
	}
	for _, call := range m.log.Calls {
		if call.Finished != nil && call.Finished.Outcome == journal.OutcomeOK {
			results[call.CallID] = call.Finished.Result
		}
	}
	for _, entry := range entries {
		if finished, ok := entry.(journal.ToolCallFinished); ok && finished.Outcome == journal.OutcomeOK {
			results[finished.CallID] = finished.Result
		}
	}
	var reports []string
	for _, call := range m.log.Conversation[last].ToolCalls {
		isAgent := slices.ContainsFunc(m.spec.Agents, func(agent spec.Agent) bool { return agent.Name == call.Name })
		if isAgent && results[call.ID] != "" {
			reports = append(reports, "[Report of the agent "+call.Name+"]\n"+results[call.ID])
		}
	}
	end.Text = strings.Join(reports, "\n\n")
	entries[len(entries)-1] = end
}

// lastResponseAt returns the index of the model's last response, or -1.
func lastResponseAt(conversation []model.Message) int {
	for i, message := range slices.Backward(conversation) {
		if message.Role == model.RoleAssistant {
			return i
		}
	}
	return -1
}
