package history

import (
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/journal"
)

// Status 500 or an empty response may have nothing to do with the request. A shorter request would then succeed by chance,
// and if it lacked the user's prohibition, the model would act against that. So the compactions in this file remove the text
// of an answered message only if a summary covers it.

// ShortenTaskAttachments returns a compaction that truncates the large attachments of the messages to the current Run, which
// no summary can replace. It returns the current compaction unless they make up most of the history.
func (h History) ShortenTaskAttachments() journal.Compaction {
	h.keepsText = true
	large := slices.DeleteFunc(h.pieces(h.TaskFrom, false), func(p piece) bool { return p.weight <= LeastBytes })
	total := 0
	for _, p := range large {
		total += p.weight
	}
	if total <= h.Size()/2 {
		return h.Compaction
	}
	return h.limitTo(large, LeastBytes)
}

// SqueezeAndShorten is like [History.Squeeze], but also truncates the user's long messages that the summary covers. The
// short messages before those can then stay in the request too.
func (h History) SqueezeAndShorten(room int, summarize Summarizer) (journal.Compaction, error) {
	h.Compaction = h.limitHugeFiles(room * maxFileRequests)
	h.shortensCovered = true
	squeezed, err := h.Squeeze(room, summarize)
	if err != nil {
		return h.Compaction, err
	}
	task := h.taskAt(len(h.Messages))
	covered := slices.DeleteFunc(h.pieces(0, false), func(p piece) bool {
		return p.message >= min(squeezed.Summarized, task) || p.weight <= LeastBytes
	})
	if len(covered) == 0 {
		return squeezed, nil
	}
	h.Compaction.Shortened = squeezed.Shortened
	h.Compaction = h.limitTo(covered, max(room/16, minPiece))
	squeezed.Shortened = h.Compaction.Shortened
	h = h.withBriefing(room)
	h.Compaction = squeezed
	h.recordBriefing()
	return h.Compaction, nil
}

// maxFileRequests limits the requests for a summary that one attachment takes. A large table could otherwise take thousands.
const maxFileRequests = 16

// limitHugeFiles returns a compaction that truncates the user's attachments to limit bytes.
func (h History) limitHugeFiles(limit int) journal.Compaction {
	h.keepsText = true
	return h.limitTo(slices.DeleteFunc(h.pieces(0, false), func(p piece) bool { return p.indivisible }), limit)
}

// LeastWithText is like [History.Least], but keeps the text of the user's answered messages, MEMORY.md and the current summary.
func (h History) LeastWithText() journal.Compaction {
	h.keepsText = true
	h.briefing = briefing{}
	if answered := h.AnsweredMessages(); len(answered) > 0 {
		h.briefing.from = answered[0].Index + 1
	}
	if i := h.memoryAt(); i >= 0 && h.isSent(i) {
		h.briefing.memory = i + 1
	}
	least := h.Least()
	if !strings.Contains(least.Summary, h.Compaction.Summary) {
		least.Summary = h.Compaction.Summary + "\n" + least.Summary
	}
	h.Compaction = least
	h.recordBriefing()
	return h.Compaction
}

// UserMessage is a message that the user wrote.
type UserMessage struct {
	// Index is its index in [History.Messages], and Number its position among the user's messages, counted from 1.
	Index, Number int
	// Text is what a request has of it.
	Text string
}

// AnsweredMessages returns the user's messages that precede the model's last response and are still part of a request.
func (h History) AnsweredMessages() (answered []UserMessage) {
	number := 0
	for i, message := range h.Messages[:h.unansweredFrom()] {
		if !isTask(message) {
			continue
		}
		number++
		if h.isSent(i) {
			answered = append(answered, UserMessage{Index: i, Number: number, Text: h.shortened(i).Text})
		}
	}
	return answered
}
