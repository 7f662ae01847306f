package modelcall

import (
	"context"
	"fmt"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/turn/history"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// Meter tracks the token counts that a Run's records report. The zero value is ready.
type Meter struct {
	// tokens is the input size that the provider reported for the latest request. messages is the length of
	// the conversation at that request.
	tokens   int64
	messages int
	// compacted is true from a compaction until the next response.
	compacted bool
}

// Observe updates the meter with an entry. The entry must already have been applied to state.
func (m *Meter) Observe(entry journal.Entry, state *journal.State) {
	switch entry := entry.(type) {
	case journal.ContextCompacted:
		m.compacted = true
	case journal.ModelCallFinished:
		*m = Meter{messages: len(state.Conversation) - 1}
		for _, count := range []*int64{entry.Usage.Input, entry.Usage.CacheRead, entry.Usage.CacheWrite} {
			if count != nil {
				m.tokens += *count
			}
		}
	}
}

// bytesPerToken is used to estimate the tokens in text that the provider has not counted yet. If the estimate
// is too low, the provider's overflow error triggers the compaction instead.
const bytesPerToken = 4

// expectedOverflow predicts whether a request exceeds the Spec's context_tokens.
func (s Step) expectedOverflow(request model.Request) *model.ContextOverflow {
	window := s.Spec.Model.ContextTokens
	if window == 0 || s.Meter.compacted {
		return nil
	}
	limit := int64(window - max(request.MaxOutputTokens, window/10))
	tokens := int64(fixedSize(request)+history.Size(request.Messages...)) / bytesPerToken
	added := request.Messages[max(len(request.Messages)-(len(s.History.Messages)-s.Meter.messages), 0):]
	// Prefer the provider's count unless it is far below the estimate. Some servers leave out input that they
	// had cached or that they dropped.
	if counted := s.Meter.tokens + int64(history.Size(added...))/bytesPerToken; s.Meter.tokens > 0 && counted > tokens/2 {
		tokens = counted
	}
	if tokens <= limit {
		return nil
	}
	return &model.ContextOverflow{Limit: limit, Tokens: tokens}
}

// fixedSize returns the size of the parts of a request that compaction cannot shorten.
func fixedSize(request model.Request) int {
	size := len(request.System)
	for _, tool := range request.Tools {
		size += len(tool.Name) + len(tool.Description) + len(tool.InputSchema)
	}
	return size
}

// compact returns the entry that shortens the history, or none if it cannot be shortened.
func (c Caller) compact(ctx context.Context, step Step, request model.Request, overflow *model.ContextOverflow) ([]journal.Entry, error) {
	fixed, size := fixedSize(request), step.History.Size()
	window := fixed + size
	if overflow.Limit > 0 && overflow.Tokens > overflow.Limit {
		window = int(float64(window) * float64(overflow.Limit) / float64(overflow.Tokens))
	}
	// Tools and messages differ in tokens per byte, so window-fixed can underestimate the space for the
	// history. Give it at least half of its proportional share.
	room := max(window-fixed, window*size/max(fixed+size, 1)/2)

	writer := summarizer{port: c.Port, base: request, chunk: window / 2}
	next, err := step.History.Compact(room, func(previous, transcript string, limit int) (string, error) {
		return writer.summarize(ctx, previous, transcript, limit)
	})
	if err != nil || next == step.History.Compaction {
		return nil, err
	}
	entry := journal.ContextCompacted{Turn: step.Turn, Compaction: next}
	if next.Summarized > step.History.Compaction.Summarized {
		entry.Usage, entry.Endpoint, entry.Model = writer.usage, request.Endpoint, request.Model
	}
	return []journal.Entry{entry}, nil
}

func tooLarge(err error) error {
	return failure.New(failure.KindModelError, fmt.Sprintf("the request exceeds the model's context window and its history cannot be "+
		"compacted further; shorten the input or instructions, offer fewer tools, "+
		"lower max_output_tokens, or use a larger model: %v", err), err)
}
