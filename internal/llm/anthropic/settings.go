package anthropic

import (
	"cmp"

	"github.com/psych-systems/psych-go/internal/base/lazyregexp"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/internal/llm/provider/client"
)

const (
	// defaultMaxTokens is sent if the request has no limit, because the API requires one.
	// Every current model accepts it, and it leaves most of the context window for input.
	defaultMaxTokens = 32_000
	// minBudget is the smallest thinking budget that the API accepts.
	minBudget = 1024
)

const (
	// boundThinking omits a thinking block if anything before it in the request has changed; see [prefix].
	boundThinking = client.FirstAPIQuirk << iota
	// otherThinkingMode switches the way in which thinking is requested. A model that would get adaptive thinking gets
	// a budget of tokens instead, and vice versa.
	otherThinkingMode
	// noEagerField omits the field eager_input_streaming from tools, and noStreamingBeta omits the beta header that has
	// the same effect; see [toolStreaming].
	noEagerField
	noStreamingBeta
	// betweenTools and lowEffort apply if the reasoning effort is "none" and the model rejects disabled thinking.
	// betweenTools sends the thinking type "between_tools" instead. lowEffort sends the lowest effort, for a model that
	// always thinks.
	betweenTools
	lowEffort
	// thinksByDefault marks a model that thinks unless the request says otherwise, so that [client.NoThinking] must disable
	// thinking instead of leaving the setting out (DeepSeek).
	thinksByDefault
)

// missingThinking matches the error for a request that enables thinking, although the earlier response with tool calls
// has no thinking block. That happens if another model wrote that response.
const missingThinking = `expected .thinking|must start with a thinking block`

// guesses are tried when an error message matches no rule. Some gateways reject an unknown field or header without naming
// it.
var guesses = []client.Rule{client.NewRule(noEagerField|noStreamingBeta, "do not request fine-grained tool streaming").Lossless()}

// rules match the error messages of rejected requests. The client retries with the quirk of the rule that matches.
var rules = []client.Rule{
	client.NewRule(noEagerField, "request fine-grained tool streaming as a beta", `eager_input_streaming`).Lossless().First(),
	client.NewRule(noStreamingBeta, "omit the beta for fine-grained tool streaming", `fine-grained-tool|beta flag|anthropic.beta`).Lossless().First(),
	client.NewRule(boundThinking, "omit thinking whose prefix changed", `bound to a different|prefix.(binding|mismatch)`).Lossless(),
	client.NewRule(client.NoThinking, "disable thinking for this turn", missingThinking).Warns(warning.RequestSimplified),
	client.NewRule(client.NoThinking|thinksByDefault, "disable thinking for this turn",
		missingThinking+`|thinking.{0,40}(passed|sent) back|thinking (blocks?|content) (is |are )?(missing|required)|missing thinking`).Warns(warning.RequestSimplified),
	client.NewRule(betweenTools, "think only between tool calls", `thinking.{0,40}disabled|between_tools`).Warns(warning.SettingDropped),
	client.NewRule(lowEffort, "use the lowest effort", `thinking.{0,40}disabled|between_tools`).Warns(warning.SettingDropped),
	client.NewRule(otherThinkingMode, "change the thinking mode", `adaptive|thinking.type.enabled|effort parameter|output_config: extra`).Lossless(),
	client.NewRule(client.NoEffort, "omit reasoning_effort", `support (extended )?thinking|thinking.type.disabled|thinking: extra`).Warns(warning.SettingDropped),
}

// These patterns match model IDs whose needs are known. They save the rejected request from which the client would
// otherwise learn the same.
var (
	// budgetModel matches models up to Claude 4.5, which lack adaptive thinking.
	budgetModel = lazyregexp.New(`claude-(3|[a-z]+-4([-.][0-5]\b|[-@]\d{8}|$))`)
	// thinkingModel matches Claude 5 and later, which think even if the request has no thinking setting.
	thinkingModel = lazyregexp.New(`claude-[a-z]+-[5-9]`)
	// bindingModel matches Claude 5.1 and later, which need the quirk boundThinking.
	bindingModel = lazyregexp.New(`claude-[a-z]+-(5[-.][1-9]\b|[6-9])`)
)

// budgets maps a reasoning effort to a number of thinking tokens, for models that lack adaptive thinking.
var budgets = map[string]int{
	"minimal": minBudget,
	"low":     2048,
	"medium":  8192,
	"high":    16_000,
	"xhigh":   20_000,
	"max":     24_000,
}

// settings returns the members of the request body other than the tools, the system prompt and the messages.
//
// The API has no single field for the reasoning effort. Newer models take adaptive thinking with an effort, and older ones a
// budget of tokens. For example, "medium" becomes a budget of 8192 for Claude 4.5.
func settings(r client.Request) client.Object {
	limit := cmp.Or(r.MaxOutputTokens, defaultMaxTokens)
	var thinking, output client.Object
	effort := sentEffort(r)
	adaptive := isAdaptive(r)
	summarized := r.WantsSummaries() && !r.Quirks.Has(client.NoThinking|client.NoEffort)
	switch {
	case effort == "" && adaptive && summarized && thinkingModel.MatchString(r.Model):
		thinking = adaptiveThinking(summarized) // the default type, which must be named to set its display
	case effort == "":
	case effort == "between_tools":
		thinking = client.Typed("between_tools")
	case effort == "none":
		thinking = client.Typed("disabled")
	case adaptive:
		if effort == "minimal" {
			effort = "low"
		}
		thinking = adaptiveThinking(summarized)
		output = client.NewObject("effort", effort)
	default:
		// Thinking counts toward the output limit, so cap the thinking budget to leave a quarter of that limit for the
		// answer.
		thinking = client.Typed("enabled").With("budget_tokens", max(minBudget, min(budgets[effort], limit-limit/4)))
	}
	if r.OutputSchema != nil {
		output = output.With("format", client.Typed("json_schema").With("schema", r.OutputSchema))
	}
	return client.NewObject("model", r.Model).With("max_tokens", limit).
		Optional("temperature", r.Temperature).Optional("top_p", r.TopP).
		Optional("thinking", thinking).Optional("output_config", output)
}

// isAdaptive reports whether the request asks for adaptive thinking, as opposed to a budget of tokens.
func isAdaptive(r client.Request) bool {
	return budgetModel.MatchString(r.Model) == r.Quirks.Has(otherThinkingMode)
}

// sentEffort returns the reasoning effort that [settings] translates for the API. That is the request's effort, unless a
// quirk replaces it, or the output limit leaves no room for the smallest budget.
func sentEffort(r client.Request) string {
	effort := r.ReasoningEffort
	if r.Quirks.Has(client.NoThinking) {
		effort = ""
		if r.Quirks.Has(thinksByDefault) {
			effort = "none"
		}
	}
	if effort == "none" && r.Quirks.Has(lowEffort) {
		effort = "minimal"
	}
	switch {
	case effort == "none" && r.Quirks.Has(betweenTools):
		return "between_tools"
	case effort != "none" && !isAdaptive(r) && cmp.Or(r.MaxOutputTokens, defaultMaxTokens) <= minBudget:
		return ""
	}
	return effort
}

// adaptiveThinking returns the setting for adaptive thinking. Newer models return their thinking blocks without text
// unless the request asks for summaries. The older ones, which take a budget, always return them.
func adaptiveThinking(summarized bool) client.Object {
	thinking := client.Typed("adaptive")
	if summarized {
		return thinking.With("display", "summarized")
	}
	return thinking
}
