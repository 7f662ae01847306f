package modelcall

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/modeltext"
	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/internal/turn/history"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// Status 500 and an empty response may be passing failures. A request without the user's earlier messages would then succeed
// by chance, and the model could do what the user has forbidden. So after those, an answered message leaves the request only
// through a summary that the model has written.

// tryHistoriesWithText is [simplification.tryHistories] after status 500 or an empty response.
func (s *simplification) tryHistoriesWithText(ctx context.Context) (answered bool, err error) {
	h := &s.step.History
	if answered, err := s.sendHistory(ctx, withoutUnanswered, h.OmitUnanswered(false)); answered || err != nil {
		return answered, err
	}
	if answered, err := s.sendHistory(ctx, withShorterHistory, h.ShortenTaskAttachments()); answered || err != nil {
		return answered, err
	}
	unsummarized := *h
	wasRejected := false
	if isLong(unsummarized) {
		for _, room := range s.roomsFor(unsummarized) {
			if answered, err := s.tryModelSummary(ctx, unsummarized, room); answered || err != nil {
				return answered, err
			}
			wasRejected = wasRejected || symptomOf(s.lastErr) == rejected
		}
	}
	if answered, err := s.sendHistory(ctx, withShortestHistory, unsummarized.LeastWithText()); answered || err != nil {
		return answered, err
	}
	// The full request may have been too long for the endpoint to notice a message that it rejects.
	if wasRejected || symptomOf(s.lastErr) == rejected {
		return s.sendHistory(ctx, withShortestHistory, unsummarized.Least())
	}
	return false, nil
}

// tryUsersText follows a rejection whose cause is unknown. That may be one of the model's own messages, such as a malformed
// call. So before any answered message is dropped, it sends the shortest history that has the text of all of them.
func (s *simplification) tryUsersText(ctx context.Context, h history.History) (answered bool, err error) {
	if len(h.AnsweredMessages()) == 0 || slices.Contains(s.tried, withUsersText) {
		return false, nil
	}
	return s.sendHistory(ctx, withUsersText, h.LeastWithText())
}

// dropsAnsweredMessage reports whether a compaction of h would omit a message that the model has responded to.
func dropsAnsweredMessage(h history.History, compaction journal.Compaction) bool {
	before := len(h.AnsweredMessages())
	h.Compaction = compaction
	return len(h.AnsweredMessages()) < before
}

// roomsFor returns the sizes to which h is compacted, one after the other. The context window is unknown, and later turns keep
// the summary, so the first size removes little.
func (s *simplification) roomsFor(h history.History) (rooms []int) {
	room := h.Size() * 3 / 4
	if tokens := int(s.step.Meter.tokens); tokens > 0 { // the endpoint has accepted a request of this size
		room = min(room, max(tokens*bytesPerToken-history.FixedSize(s.full), smallWindowBytes))
	}
	for ; room > history.LeastBytes; room /= 3 {
		rooms = append(rooms, room)
	}
	return append(rooms, history.LeastBytes)
}

// tryModelSummary compacts h to room bytes, and reports whether the request then got a usable response. If the compaction
// needs a summary and the model writes none, it sends no request.
func (s *simplification) tryModelSummary(ctx context.Context, h history.History, room int) (answered bool, err error) {
	if s.silent {
		return false, nil
	}
	writer := summarizer{port: s.Port, base: s.requestWith(s.settings), extras: s.extras, chunk: room}
	summarize := func(previous string, transcript history.Transcript, limit int) (string, error) {
		summary, err := writer.summarize(ctx, previous, transcript, limit)
		if err == nil && writer.hasExcerpts {
			return "", history.ErrNoSummary
		}
		return summary, err
	}
	shorter, err := withFileText(ctx, h, s.Files, s.step.Scope).SqueezeAndShorten(room, summarize)
	s.discard(s.full.Endpoint, s.full.Model, writer.usage)
	switch {
	case errors.Is(err, history.ErrNoSummary), writer.hasExcerpts:
		return false, nil
	case mayBeAvoidable(err):
		s.lastErr = err
		return false, nil
	case err != nil:
		return false, withEarlier(err, s.cause, "on a request for a summary")
	}
	shorter, dropped := h.NoteLosses(shorter)
	answered, err = s.sendHistory(ctx, withShorterHistory, shorter)
	// Later turns should not pay for the summary again. But if h omits something, they must not omit that too.
	if answered && writer.asked && h.Compaction == s.whole {
		s.keepsSummary = true
		s.summary = shorter.Summary
		s.summaryWarnings = append(writer.warnings(), dropped...)
	}
	return answered, err
}

// blameMessage handles a step in which every simpler request got status 500. Those requests all had the user's answered
// messages. If one of them makes a probe fail, the user must edit it, and waiting would not help. blameMessage then returns an
// error that names it. It returns nil if the failures may be an outage.
func (s *simplification) blameMessage(ctx context.Context) error {
	h := s.step.History
	h.Compaction = s.whole
	suspects := h.AnsweredMessages()
	if len(suspects) == 0 {
		return nil
	}
	if err := s.probeWith(ctx, suspects); symptomOf(err) != serverError {
		return onlyStop(err)
	}
	for len(suspects) > 1 {
		half := len(suspects) / 2
		switch err := s.probeWith(ctx, suspects[:half]); {
		case err == nil:
			suspects = suspects[half:]
		case symptomOf(err) == serverError:
			suspects = suspects[:half]
		default:
			return onlyStop(err)
		}
	}
	// An endpoint that fails at random is unlikely to follow the message so many times.
	const confirmations = 3
	harmless := []history.UserMessage{{Text: "Hello."}}
	for range confirmations {
		if err := s.probeWith(ctx, harmless); err != nil {
			return onlyStop(err)
		}
		if err := s.probeWith(ctx, suspects); symptomOf(err) != serverError {
			return onlyStop(err)
		}
	}
	// The result does not wrap the cause, because the Run would then wait for the end of an outage.
	message := fmt.Sprintf("the model fails on every request that has the user's message %d of this conversation; "+
		"edit that message, or start a new conversation: %v", suspects[0].Number, s.cause)
	return failure.New(failure.KindModelError, message, modeltext.Quoting(s.cause, nil))
}

// probeWith sends a probe that follows the given messages.
func (s *simplification) probeWith(ctx context.Context, messages []history.UserMessage) error {
	var earlier []model.Message
	for _, message := range messages {
		earlier = append(earlier, model.Message{Role: model.RoleUser, Text: message.Text})
	}
	return s.probe(ctx, s.settings, earlier...)
}

// onlyStop returns err if the provider has stopped the conversation, and otherwise nil.
func onlyStop(err error) error {
	if provider.IsStop(err) {
		return err
	}
	return nil
}
