package modelcall

import (
	"context"
	"slices"

	"github.com/psych-systems/psych-go/internal/turn/history"
	"github.com/psych-systems/psych-go/model"
)

// checkHistory returns nil if the history may be why the request fails, and otherwise the step's error.
//
// An empty response may be deliberate even if it counts no tokens. The model may be obeying an earlier message, such as
// "stay out of this unless I ask", and would act against it if a retry omitted that message. So checkHistory sends a probe
// that follows the whole history. If the model responds to that, the history stays.
func (s *simplification) checkHistory(ctx context.Context) error {
	hasEarlierMessages := s.step.History.TaskFrom > 0 || s.step.History.InputAt > 0
	if !hasEarlierMessages || symptomOf(s.cause) != emptyResponse {
		return nil
	}
	// A server that truncates requests keeps their last message. It may respond to the probe only because it can then drop
	// a long message or result, so that would prove nothing.
	messages := s.requestWith(s.settings).Messages
	if !isShortInput(messages[len(messages)-1]) {
		return nil
	}
	switch err := s.probe(ctx, s.settings, messages...); {
	case err == nil:
		return errEmpty
	case mayBeAvoidable(err):
		return nil
	default:
		return withEarlier(err, s.cause, "on a test request")
	}
}

// isShortInput reports whether a message is the user's, and is known to take little of a context window, including its
// attachments. The size of a binary file says too little about its tokens, because the file may be compressed.
func isShortInput(message model.Message) bool {
	isBinary := func(part model.Part) bool { return part.Type != model.PartText && !history.IsTextFile(part) }
	if message.Role != model.RoleUser || slices.ContainsFunc(message.Parts, isBinary) {
		return false
	}
	size := history.Size(message)
	attachments := size - len(message.Text)
	return size <= smallWindowBytes && attachments <= history.LeastBytes
}
