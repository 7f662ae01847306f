package journal

import "github.com/psych-systems/psych-go/model"

// Compaction describes how a conversation is shortened to fit a model's context window.
// The journal keeps every message whole. The zero value shortens nothing.
type Compaction struct {
	// Summary replaces the first Summarized messages.
	Summarized int    `json:"summarized,omitempty"`
	Summary    string `json:"summary,omitempty"`
	// KeptFrom is the number of a message, counted from 1. The user's messages from there on stay verbatim even if they
	// are summarized. With 0, only the user's last message before the unsummarized ones does.
	KeptFrom int `json:"kept_from,omitempty"`
	// BriefingFrom, if not 0, is the number of a message before those. The user's messages from there on stay too, each
	// with a note that the model has already responded to it.
	BriefingFrom int `json:"briefing_from,omitempty"`
	// KeptMemory, if not 0, is the number of a summarized message that shows MEMORY.md and stays.
	KeptMemory int `json:"kept_memory,omitempty"`
	// Old applies to the tool results that the model had already read, and Recent applies to later results.
	Old    Truncation `json:"old,omitzero"`
	Recent Truncation `json:"recent,omitzero"`
	// Shortened is an object that limits single messages, which a model did not accept whole. For example, {"3":2000} limits
	// each text and text file of the third message to about 2000 bytes, and replaces its images and PDFs with placeholders.
	Shortened JSON `json:"shortened,omitempty"`
	// Blocked marks the messages that may have caused a content filter's rejection: the user messages of the rejected
	// Run, and each partial response that is a suspect. It has the form of Shortened, with a limit of 0 for each marked
	// message, but does not itself shorten them. If the filter rejects a later Run too, that Run tries a request with
	// these limits.
	Blocked JSON `json:"blocked,omitempty"`
	// A request lists the writes that it omits; see [model.Message.Writes]. WriteBytes, if not 0, lowers the limit on those
	// that it shows with their arguments. The writes of the first CountedWrites messages are only counted.
	WriteBytes    int `json:"write_bytes,omitempty"`
	CountedWrites int `json:"counted_writes,omitempty"`
}

// Shortens reports whether c may change what a model gets.
func (c Compaction) Shortens() bool { return c != Compaction{Blocked: c.Blocked} }

// Truncation limits each tool result among the first Messages messages to about Bytes bytes.
type Truncation struct {
	Messages int `json:"messages"`
	Bytes    int `json:"bytes"`
}

// ContextCompacted records a new [Compaction], which replaces the previous one.
type ContextCompacted struct {
	Turn int `json:"turn"`
	Compaction
	// Usage is the token usage of generating the summary. Endpoint and Model identify the model that generated
	// it.
	Usage    model.Usage `json:"usage,omitzero"`
	Endpoint string      `json:"endpoint,omitempty"`
	Model    string      `json:"model,omitempty"`
	// Cost, UsageEstimated, Unpriced and PerUser are as in [ModelCallFinished].
	Cost           float64 `json:"cost,omitempty"`
	UsageEstimated bool    `json:"usage_estimated,omitempty"`
	Unpriced       bool    `json:"unpriced,omitempty"`
	PerUser        bool    `json:"per_user,omitempty"`
	// WrapUp, if not nil, replaces the [TurnStarted.WrapUp] of the turn, whose request now has another size and cost.
	WrapUp *string `json:"wrap_up,omitempty"`
	// WarningDetails is an array of warnings; see [WarningsOf].
	WarningDetails JSON `json:"warning_details,omitempty"`
}

// Type is [TypeContextCompacted].
func (ContextCompacted) Type() Type { return TypeContextCompacted }

func (s *State) compact(entry ContextCompacted) string {
	switch {
	case entry.Turn != s.Turn || s.Answered:
		return "no model request is pending in its turn"
	case entry.Summarized < 0 || entry.Summarized > len(s.Conversation):
		return "it summarizes messages that do not exist"
	}
	s.Compaction = entry.Compaction
	if entry.WrapUp != nil {
		s.WrapUp = *entry.WrapUp
	}
	s.addUsage(entry.Usage, entry.Cost)
	return ""
}
