package chat

import (
	"regexp"
	"strings"

	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/engine/live"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// addReasoning sends a delta of the current response's reasoning. Reasoning comes first in a response, so a client that
// has any text or call of this turn does not get it again.
func (t *translator) addReasoning(delta string) {
	if delta == "" || t.turn <= t.known.Turn {
		return
	}
	t.reasoning.WriteString(delta)
	if t.staleReasoning {
		delta = "\n\n" + delta
		t.staleReasoning = false
	}
	t.encoder.Reasoning(t.response(), delta)
}

// discardReasoning retracts a response whose model request has failed after some reasoning. If the protocol cannot do
// that, the next request's reasoning follows as a new paragraph. Unlike wrong text, that does not spoil the answer.
func (t *translator) discardReasoning() {
	if t.reasoning.Len() == 0 {
		return
	}
	t.reasoning.Reset()
	t.staleReasoning = !t.encoder.Retract(t.response())
	if !t.staleReasoning {
		t.shown.Reset()
	}
}

// reportTool sends the line for a call that has started, unless the client executes the call itself. A client that
// returns after a wait has the lines up to that wait.
func (t *translator) reportTool(record journal.Record, call journal.ToolCallStarted) {
	isNew := t.turn > t.known.Turn || (t.turn == t.known.Turn && t.resumed)
	if t.tools != nil && isNew && !isClientTool(t.clientTools, call.Name) {
		t.tools.ReportTool(agentrun.DescribeEvent(live.Event{Type: call.Type(), Record: record}))
	}
}

// reasoningBlock matches the ways in which a chat UI such as Open WebUI writes reasoning_content into a message's text.
// Its first two alternatives match fenced code, so that a block which an answer merely quotes is not matched by itself.
var reasoningBlock = regexp.MustCompile("(?ms)^```.*?^```|^~~~.*?^~~~" +
	`|^(?:<details type="reasoning"[^>]*>.*?</details>|<think>.*?</think>|<thinking>.*?</thinking>)\s*`)

// withoutReasoning returns the text of an assistant message without the blocks of reasoning that the client has added.
// If the Spec shows no reasoning, such a block is a part of the answer, and the text is unchanged.
func (s Service) withoutReasoning(text string) string {
	if !strings.Contains(text, "<think") && !strings.Contains(text, "<details") {
		return text
	}
	if definition := s.Version.Spec(); !definition.ShowReasoning && !definition.ShowTools {
		return text
	}
	return reasoningBlock.ReplaceAllStringFunc(text, func(match string) string {
		if strings.HasPrefix(match, "<") {
			return ""
		}
		return match
	})
}

// removeReasoning takes the reasoning out of the assistant messages of a protocol without message IDs. Their text
// decides which Run a request continues, and may be imported for the model to read.
func (s Service) removeReasoning(r *Request) {
	for i, message := range r.Messages {
		if r.Positional && message.Role == model.RoleAssistant {
			r.Messages[i].Text = s.withoutReasoning(message.Text)
		}
	}
}
