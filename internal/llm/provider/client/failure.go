package client

import (
	"slices"

	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/model"
)

// addFailureNotices starts the result of each failed call with [provider.FailureNotice], unless its outcome is unknown. It
// changes the elements of messages, but not their lists of parts.
func addFailureNotices(messages []model.Message, unknownOutcomes map[string]bool) {
	for i := range messages {
		if result := &messages[i]; result.Failed && !unknownOutcomes[result.CallID] {
			addFailureNotice(result)
		}
	}
}

func addFailureNotice(result *model.Message) {
	result.Text = provider.FailureNotice + result.Text
	hasText := func(part model.Part) bool { return part.Type == model.PartText && part.Text != "" }
	if first := slices.IndexFunc(result.Parts, hasText); first >= 0 {
		result.Parts = slices.Clone(result.Parts)
		result.Parts[first].Text = provider.FailureNotice + result.Parts[first].Text
	} else if HasMedia(*result) {
		result.Parts = slices.Concat([]model.Part{{Type: model.PartText, Text: provider.FailureNotice}}, result.Parts)
	}
}
