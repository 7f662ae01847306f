package terminal

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/base/units"
	"github.com/psych-systems/psych-go/internal/base/visible"
	"github.com/psych-systems/psych-go/journal"
)

// EarlierWrites formats the conversation's earlier calls of the tools that wait for approval.
func (s *Transcript) EarlierWrites(briefing approval.Briefing) (lines []string) {
	for _, write := range briefing.EarlierWrites {
		text := fmt.Sprintf("%s of %s (%s)", units.Plural(write.Times, "call"), write.Tool, write.Outcome)
		if write.Via != "" {
			text += " through " + write.Via
		}
		if write.Branch {
			text += " on another branch"
		}
		arguments := "whose arguments do not fit in this list"
		if write.Arguments != "" {
			text += " in " + write.RunID
			arguments = visible.Arguments([]byte(write.Arguments))
		}
		words := append(strings.Fields(visible.Line(text)), arguments)
		lines = append(lines, s.withLabel(s.paint.dim, "earlier", s.indentedWords(words))...)
	}
	return lines
}

// Cautions formats the reasons to think again before approving the given waits: that a call may repeat an earlier one, and
// what the user has written since.
func (s *Transcript) Cautions(briefing approval.Briefing, waits ...journal.Suspended) (lines []string) {
	add := func(label, text string) { lines = append(lines, s.labelled(s.paint.warning, label, text)...) }
	for _, wait := range waits {
		if text := describeRepeat(briefing.EarlierWrites, wait); text != "" {
			add("repeat", text)
		}
	}
	for _, write := range briefing.UnknownWrites {
		// The description of a wait already has the unknown calls of its own tool.
		if slices.ContainsFunc(waits, func(wait journal.Suspended) bool { return wait.Unknown != nil && wait.Unknown.Name == write.Tool }) {
			continue
		}
		text := fmt.Sprintf("%s of %s got no response, and may have taken effect", units.Plural(write.Times, "earlier call"), write.Tool)
		words := strings.Fields(visible.Line(text))
		if write.Arguments != "" {
			words = append(words, visible.Arguments([]byte(write.Arguments)))
		}
		lines = append(lines, s.withLabel(s.paint.warning, "unknown", s.indentedWords(words))...)
	}
	if briefing.EarlierWritesUnavailable {
		add("repeat", "the conversation's earlier calls could not be read, so a waiting call may repeat one")
	}
	if briefing.LaterMessagesOmitted {
		add("later", "older messages since the call are not shown")
	}
	for _, message := range briefing.LaterMessages {
		lines = append(lines, s.prose(s.paint.warning, "later", describeLater(message))...)
	}
	if briefing.LaterMessagesUnavailable {
		add("later", "the user may have written since the call, but not all messages could be read")
	}
	return lines
}

// describeRepeat returns "" if the waiting call is known to differ from all earlier writes.
func describeRepeat(writes []approval.EarlierWrite, wait journal.Suspended) string {
	var same, uncompared int
	var outcomes []string
	isApproximate := false
	for _, write := range writes {
		if write.Tool == wait.Name && wait.Reason == journal.ReasonApproval {
			uncompared += write.Uncompared
		}
		if slices.Contains(write.SameAs, wait.CallID) {
			same += write.Times
			outcomes = append(outcomes, write.Outcome)
			isApproximate = isApproximate || write.Approximate
		}
	}
	slices.Sort(outcomes)
	sent := fmt.Sprintf("sent %s (%s)", units.Plural(same, "time"), strings.Join(slices.Compact(outcomes), ", "))
	switch {
	case isApproximate:
		return fmt.Sprintf("call %s may already have been %s; long texts were compared only by their start and length", wait.CallID, sent)
	case same > 0:
		return fmt.Sprintf("call %s was already %s with the same arguments", wait.CallID, sent)
	case uncompared > 0:
		return fmt.Sprintf("call %s may be a repeat, because %s could not be compared", wait.CallID, units.Plural(uncompared, "earlier call"))
	default:
		return ""
	}
}

// describeLater quotes a message's text, so that it cannot pass for a remark of the runtime.
func describeLater(message approval.LaterMessage) string {
	author := "the user"
	if message.Relayed {
		author = "another agent"
	}
	at := message.At.Local().Format(time.DateTime)
	text := fmt.Sprintf("at %s, %s wrote %s", at, author, quoteProse(message.Input[message.TypedFrom:]))
	if message.TypedFrom > 0 {
		text += ", and the chat client added " + quoteProse(message.Input[:message.TypedFrom])
	}
	if message.AttachmentCount > 0 {
		text += ", with " + units.Plural(message.AttachmentCount, "attachment")
	}
	if message.Truncated {
		text += fmt.Sprintf(" (shortened; record %d of %s has the rest)", message.Seq, message.RunID)
	}
	return text + "; the agent has not read it"
}

// quoteProse is like [strconv.Quote], but does not escape spaces and joiners.
func quoteProse(text string) string { return visible.UnescapeString(strconv.Quote(text)) }
