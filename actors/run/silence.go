package run

import (
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// reportBeforeSilence handles a model that writes its report beside a call, such as one that saves a note, and then ends its
// turn without a word. Claude often does that. The Run would have no answer at all, so reportBeforeSilence returns the report.
//
// It returns "" for any other Run. That includes one in which a call beside the report has not gone as requested, because the
// report may claim that it has, and one whose model has read a message since.
func reportBeforeSilence(log *journal.State) string {
	if !log.PreviousCallsAsRequested {
		return ""
	}
	final := lastResponseAt(log.Conversation)
	if final < 0 || strings.TrimSpace(log.Conversation[final].Text) != "" || log.Refusal != "" {
		return ""
	}
	previous := lastResponseAt(log.Conversation[:final])
	if previous < 0 {
		return ""
	}
	outdatesReport := func(message model.Message) bool { return message.Role != model.RoleTool }
	if slices.ContainsFunc(log.Conversation[previous+1:final], outdatesReport) {
		return ""
	}
	report := strings.TrimSpace(log.Conversation[previous].Text)
	if len(report) <= runstore.MaxRemarkBytes {
		return ""
	}
	return report
}
