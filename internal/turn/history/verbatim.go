package history

import (
	"strings"

	"github.com/psych-systems/psych-go/internal/core/messagecontext"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// A summary never replaces what the user has asked of the current Run. For example, after the task "audit the orders"
// and the steering message "be brief", the model reads the summary, both messages, and then the recent turns.

// verbatim returns the user's messages that are still sent when a summary replaces the first n messages. The result
// ends with the user's last message at or before index n, so it is never empty. If Compaction.KeptFrom is set, the
// result also has the user's earlier messages from that position on.
func (h History) verbatim(n int) (kept []model.Message) {
	last := h.taskAt(n)
	for i := h.Compaction.KeptFrom - 1; i >= 0 && i < last; i++ {
		if isTask(h.Messages[i]) {
			kept = append(kept, h.shortened(i))
		}
	}
	return append(kept, h.shortened(last))
}

// summarize sets h.Compaction so that summary replaces the first n messages, except for the user's messages to the
// current Run. It sets KeptFrom to the position of the first such message, counted from 1.
func (h *History) summarize(n int, summary string) {
	h.Compaction.Summarized = n
	h.Compaction.Summary = summary
	h.Compaction.KeptFrom = h.TaskFrom + 1
	h.recordBriefing()
}

// taskStart computes [History.TaskFrom] and [History.InputAt] for a Run whose conversation has just been loaded. input
// is the index of the Run's input. The input may directly follow other user messages to which no model has responded,
// as when the user interrupted the previous Run. Those messages belong to the task too, so the first result is the
// index of the earliest one.
func taskStart(log *journal.State) (from, input int) {
	i := len(log.Conversation) - 1
	for log.Started.Retries != "" && i > 0 && !isInput(log.Conversation[i], log.Started.Input) {
		// A Run that retries a failed one inherits its messages, so the input need not be the last message.
		i--
	}
	input = max(i, 0)
	for i > 0 && isTask(log.Conversation[i-1]) {
		i--
	}
	return max(i, 0), input
}

// isInput reports whether message is the user's message that was built from a Run's input text. Besides input, it may
// have attachments or context that the Run's caller supplied.
func isInput(message model.Message, input string) bool {
	if message.Role != model.RoleUser {
		return false
	}
	withAttachments := len(message.Parts) > 0 && strings.HasPrefix(message.Text, input+"\n")
	return message.Text == input || withAttachments || messagecontext.Follows(message.Text, input)
}
