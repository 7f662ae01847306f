package modelcall

import (
	"cmp"
	"maps"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// An endpoint may reject every request that has the Spec's reasoning effort or output limit, and not say why. A
// diagnosis finds that cause, but takes several requests. So each response records the settings that replaced the
// rejected ones. Once two turns in a row have needed the same, the rest of the Run starts with them.

// turnsToRemember is the number of consecutive turns that must find the same cause. One turn could be wrong by chance.
const turnsToRemember = 2

// rejectedSettings holds the finding of the latest turns for each model that has rejected a setting. A [Step] reads it
// on another goroutine, so it is never modified.
type rejectedSettings map[spec.Fallback]finding

// finding is a replacement of settings, and the number of consecutive turns that needed it.
type finding struct {
	replaced journal.ReplacedSettings
	turns    int
}

// after returns the findings that hold after a response.
func (r rejectedSettings) after(response journal.ModelCallFinished) rejectedSettings {
	if r == nil && response.Replaced == (journal.ReplacedSettings{}) {
		return nil
	}
	candidate := spec.Fallback{Endpoint: response.Endpoint, Model: response.Model}
	latest := finding{replaced: response.Replaced, turns: 1}
	if r[candidate].replaced == latest.replaced {
		latest.turns += r[candidate].turns
	}
	next := rejectedSettings{}
	maps.Copy(next, r)
	next[candidate] = latest
	return next
}

// remembered returns the replacement with which requests to a model start, which is usually none.
func (r rejectedSettings) remembered(candidate spec.Fallback) journal.ReplacedSettings {
	if r[candidate].turns < turnsToRemember {
		return journal.ReplacedSettings{}
	}
	return r[candidate].replaced
}

// replaceSettings applies a recorded replacement to a request that has the Spec's settings.
func replaceSettings(request *model.Request, replaced journal.ReplacedSettings) {
	request.MaxOutputTokens = cmp.Or(replaced.MaxOutputTokens, request.MaxOutputTokens)
	if replaced.NoReasoningEffort {
		request.ReasoningEffort = ""
	}
}

// noteRejectedSettings is called when a simpler request has got a response. If the endpoint rejected the full request's
// settings even in a probe, and only settings had to change, it adds that change to s.replaced.
func (s *simplification) noteRejectedSettings() {
	onlySettings := s.step.History.Compaction == s.whole
	if !s.rejectedTwice || !s.settingsRejected || !onlySettings || s.response.Refusal != "" {
		return
	}
	if s.settings.outputLimit != s.full.MaxOutputTokens {
		s.replaced.MaxOutputTokens = s.settings.outputLimit
	}
	if s.settings.effort != s.full.ReasoningEffort {
		s.replaced.NoReasoningEffort = true
	}
}
