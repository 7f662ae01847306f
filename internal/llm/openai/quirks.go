package openai

import (
	"github.com/psych-systems/psych-go/internal/base/lazyregexp"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/internal/llm/provider/client"
)

// A quirk is a change to the request that some endpoints need. When an endpoint rejects a request, the client finds the rule
// below that matches the error message, and retries with that rule's quirk.
const (
	// otherLimitField sends the output limit as max_completion_tokens if the default for the model is max_tokens, and
	// vice versa.
	otherLimitField = client.FirstAPIQuirk << iota
	// noStreamOptions omits stream_options, with which a request asks for its usage.
	noStreamOptions
	// fillReasoning gives every assistant message a reasoning_content (DeepSeek, Kimi).
	fillReasoning
	// fillSignatures sends the placeholder foreignSignature for a tool call that has no thought signature (Gemini 3).
	fillSignatures
	// fillDetails sends foreignSignature in the field reasoning_details (Gemini 3 through OpenRouter).
	fillDetails
	// shortIDs makes call IDs nine letters or digits (Mistral).
	shortIDs
	// noEncryptedReasoning omits the option that asks the Responses API to return the model's reasoning in encrypted
	// form.
	noEncryptedReasoning
	// markWholeResult puts the cache marker of a tool result on the message itself, instead of on the last part of its
	// content (LiteLLM).
	markWholeResult
	// noNullContent sends "" instead of null as the content of an assistant message that has only tool calls.
	noNullContent
	// nameResults repeats the tool's name in a tool message (Gemini).
	nameResults
	// reducePhotos asks the provider to reduce the images for which [needsReducing] holds (GPT).
	reducePhotos
)

var (
	// An endpoint may reject reasoning_effort as a field, or only its value, such as "xhigh". Omitting the field would hide
	// a wrong value from the user, so this rule matches only the first kind of error.
	effortRule = client.NewRule(client.NoEffort, "omit reasoning_effort", `reasoning.?effort|support thinking`,
		`(unsupported|unknown|support) (param|name|field|thinking)|unrecognized|not permitted|effort.? is (not supported|unsupported|not enabled)`).Warns(warning.SettingDropped)
	idRule = client.NewRule(shortIDs, "rewrite tool call IDs", `call.?id|tool_calls.{0,8}id\b|tool_use\.id`, `length|too long|pattern|alphanumeric`).Lossless()

	chatRules = []client.Rule{
		client.NewRule(client.AlternateAPI, "use the Responses API", `^(function tools|this model) .*v1/responses`).Lossless().Shared(),
		client.NewRule(client.AlternateAPI, "use the Responses API", `/responses\b|responses (api|endpoint)`).Lossless(),
		client.NewRule(otherLimitField, "rename the output limit", `max_(completion_)?tokens`, client.Unsupported).Lossless(),
		client.NewRule(noStreamOptions, "omit stream_options", `stream_options`).Lossless(),
		client.NewRule(fillReasoning, "add missing reasoning_content", `reasoning.content`, `missing|passed back|required`).Lossless(),
		client.NewRule(fillDetails, "add missing reasoning_details", `reasoning details to be preserved`).Lossless(),
		client.NewRule(fillSignatures, "add missing thought signatures", `thought.?signature`, `missing|required`).Lossless(),
		client.NewRule(noNullContent, "send empty content instead of null", `content`, `null|\bnil\b|nonetype|valid string|be a string|required|missing`).Lossless(),
		client.NewRule(nameResults, "name the tool in its result", `\bname\b`, `function_response|\btool\b`, `empty|required|missing`).Lossless(),
		client.NewRule(reducePhotos, "let the provider reduce photos", `image.{0,80}patches`).Lossless(),
		client.NewRule(markWholeResult, "move cache markers to tool messages", `cache_control`, `tool_result`).Lossless(),
		idRule, effortRule,
		client.NewRule(client.NoState, "omit reasoning", `reasoning(_content|_details|_items)?\b|extra_content`, client.Unsupported).Warns(warning.HistoryOmitted),
	}
	responsesRules = []client.Rule{
		client.NewRule(noEncryptedReasoning, "do not request encrypted reasoning", `encrypted.content|\binclude\b`, client.Unsupported).Lossless(),
		client.NewRule(client.NoSummaries, "do not request reasoning summaries", `['"]reasoning['"]|\bsummary\b`, client.Unsupported).Warns(warning.SettingDropped),
		idRule, effortRule,
	}
)

var (
	// mistralModel matches models that need short call IDs and alternating roles.
	mistralModel = lazyregexp.New(`(?i)(mi[sx]|magis|minis|codes|devs|pix)tral`)
	// signingModel matches models that reject a call in the history unless it has a thought signature.
	signingModel = lazyregexp.New(`^(models/)?gemini-[3-9]`)
	// completionLimitModel matches OpenAI's models, which take max_completion_tokens instead of max_tokens.
	completionLimitModel = lazyregexp.New(`^(ft:)?(gpt-[4-9]|o\d)`)
)

// knownQuirks returns the quirks that a well-known model is sure to need. This saves the rejected request from which the
// client would otherwise learn them.
func knownQuirks(id string) client.Quirk {
	switch {
	case mistralModel.MatchString(id):
		return shortIDs | client.AlternateRoles
	case signingModel.MatchString(id):
		return fillSignatures
	case gptVersion(id) >= firstWithWholeImages:
		return reducePhotos
	}
	return 0
}
