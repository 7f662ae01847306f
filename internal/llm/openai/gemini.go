package openai

import (
	"encoding/json"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/base/lazyregexp"
	"github.com/psych-systems/psych-go/internal/llm/provider/client"
)

// Gemini calls the summaries of its reasoning "thoughts". Its compatible endpoints have their own field to request
// them, and stream them as content. See https://ai.google.dev/gemini-api/docs/openai#thinking.

// googleURL matches the base URLs of the Gemini API and of Vertex AI. The model's ID would not do, because a gateway
// that serves Gemini under the same ID may drop Google's fields, and with them the reasoning effort.
var googleURL = lazyregexp.New(`(/v1beta/openai|/endpoints/openapi)/?(\?|$)`)

// thinkingBudgets holds the number of thinking tokens that Google gives Gemini 2.5 for each reasoning effort.
var thinkingBudgets = map[string]int{"minimal": 1024, "low": 1024, "medium": 8192, "high": 24_576}

var (
	// gemini4 matches the IDs of Gemini 4 and later. Their thinking levels are low, medium, high and xhigh.
	gemini4 = lazyregexp.New(`gemini-[4-9]`)
	// gemini4Levels holds the nearest of those levels for each reasoning effort.
	gemini4Levels = map[string]string{"minimal": "low", "low": "low", "medium": "medium", "high": "high", "xhigh": "xhigh", "max": "xhigh"}
)

// thinkingConfig returns the thinking_config that asks a Gemini model for its thoughts at a reasoning effort. It returns
// false if the model has no equivalent of the effort.
func thinkingConfig(modelID, effort string) (client.Object, bool) {
	config := client.NewObject("include_thoughts", true)
	budget, known := thinkingBudgets[effort]
	switch {
	case effort == "":
		return config, true
	case gemini4.MatchString(modelID):
		level, known := gemini4Levels[effort]
		return config.With("thinking_level", level), known
	case strings.Contains(modelID, "gemini-2"):
		return config.With("thinking_budget", budget), known
	case effort == "minimal" && strings.Contains(modelID, "-pro"):
		return config.With("thinking_level", "low"), true // its lowest level
	default:
		return config.With("thinking_level", effort), known
	}
}

// encodeGoogleChat is like [encodeChat], but can ask for Gemini's thoughts. Google rejects a request that has both
// reasoning_effort and a thinking_config, so the effort then moves into the latter.
func encodeGoogleChat(r client.Request) (client.Object, func() client.Decoder, error) {
	if !r.WantsSummaries() || !strings.Contains(r.Model, "gemini") {
		return encodeChat(r)
	}
	config, canMoveEffort := thinkingConfig(r.Model, r.ReasoningEffort)
	if !canMoveEffort {
		return encodeChat(r)
	}
	r.ReasoningEffort = ""
	body, newDecoder, err := encodeChat(r)
	if err != nil {
		return nil, nil, err
	}
	return body.With("extra_body", client.NewObject("google", client.NewObject("thinking_config", config))), newDecoder, nil
}

// separateThought shows the content of a delta that Gemini has marked as a thought, and removes it from the delta.
// Vertex AI only marks such deltas. The Gemini API also encloses the thoughts in tags, and the closing tag starts the
// first delta of the answer.
func (a *chatDecoder) separateThought(d *delta) {
	if a.reasoning.shown.Deliver == nil {
		return // the request did not ask for thoughts
	}
	const opening, closing = "<thought>", "</thought>"
	if !gjson.GetBytes(d.Extra, "google.thought").Bool() {
		if a.inThought && d.Content.text != "" {
			d.Content.text = strings.TrimPrefix(d.Content.text, closing)
			a.inThought = false
		}
		return
	}
	thought := strings.TrimSuffix(strings.TrimPrefix(d.Content.text, opening), closing)
	a.Grow(len(thought))
	a.reasoning.show(fieldExtra, thought, &a.Meter)
	a.inThought = true
	d.Content.text = ""
	d.Extra = withoutThoughtMark(d.Extra)
}

// withoutThoughtMark returns a thought's extra_content without its mark, or nil if it has nothing else. The value goes
// back to Gemini with the answer, which must not be marked as a thought.
func withoutThoughtMark(extra json.RawMessage) json.RawMessage {
	var vendors map[string]map[string]json.RawMessage
	_ = json.Unmarshal(extra, &vendors) // a member that is not an object stays nil
	delete(vendors["google"], "thought")
	if len(vendors["google"]) == 0 {
		return nil
	}
	return toJSON(vendors)
}
