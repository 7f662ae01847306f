package openai

import (
	"strconv"

	"github.com/psych-systems/psych-go/internal/base/lazyregexp"
	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/internal/llm/provider/client"
	"github.com/psych-systems/psych-go/model"
)

// The versions of GPT that changed how a prompt is cached, in the form that [gptVersion] returns.
// See https://developers.openai.com/api/docs/guides/prompt-caching.
const (
	// Since GPT-5.6, two conversations share a prefix only up to an explicit breakpoint, which "instructions" cannot have.
	firstWithBreakpoints = 506
	// Since GPT-6.2, the model reads "instructions" after the input, so that text is never cached.
	firstWithLateInstructions = 602
)

// gptID finds the version in IDs such as "openai/gpt-6.2-sol" and "prod-gpt-6-2". The major version has one digit, because
// Azure writes GPT-3.5 as "gpt-35".
var gptID = lazyregexp.New(`(?i)(?:^|[^a-z])gpt-?(\d)(?:[._-](0|[1-9]\d?))?(?:$|[^a-z\d.])`)

// anyGPTVersion also matches the old versions that gptID does not parse, such as "gpt-4o" and "gpt-35-turbo".
var anyGPTVersion = lazyregexp.New(`(?i)(?:^|[^a-z])gpt-?\d`)

// gptVersion returns 602 for an ID that names GPT-6.2, and 0 for one that names no version of GPT.
func gptVersion(id string) int {
	match := gptID.FindStringSubmatch(id)
	if match == nil {
		return 0
	}
	major, _ := strconv.Atoi(match[1]) // it is a digit
	minor, _ := strconv.Atoi(match[2]) // 0 if it is absent
	return 100*major + minor
}

// responsesSystem encodes the system prompt for the Responses API. It returns the items that start the input, and the value
// of "instructions". deployment is as in [encodeResponses]. If that name has a version, it decides the form, because the
// deployment serves every Spec whatever model the Spec names.
func responsesSystem(r client.Request, deployment string) (leading []any, instructions string) {
	version := gptVersion(r.Model)
	if anyGPTVersion.MatchString(deployment) {
		version = gptVersion(deployment)
	}
	if version < firstWithBreakpoints || r.Quirks.Has(client.NoDeveloperMessage) {
		return nil, r.System
	}
	parts := r.SystemParts
	if parts.Stable != "" {
		leading = append(leading, developerMessage(parts.Stable, r))
	}
	switch {
	case parts.Caller == "":
		return leading, ""
	case version < firstWithLateInstructions:
		return append(leading, developerMessage(parts.Caller, r)), ""
	case parts.Stable == "": // there is no developer message that the caller could override
		return nil, parts.Caller
	}
	// The caller's text may change with each message. Ahead of the history, each change would cost the conversation its
	// cache and its stored reasoning.
	return leading, provider.FrameCaller(parts.Caller)
}

func developerMessage(text string, r client.Request) client.Object {
	part := client.Typed("input_text").With("text", text)
	if !r.NoCacheMarkers && !r.SingleUse && !r.Quirks.Has(client.NoBreakpoint) {
		part = part.With("prompt_cache_breakpoint", client.NewObject("mode", "explicit"))
	}
	return client.Typed("message").With("role", "developer").With("content", []client.Object{part})
}

// chatSystem encodes the system prompt for chat completions, if there is one. It gets a cache marker if the request uses
// them. For a model that caches only up to a marker, the caller's instructions follow that marker.
func chatSystem(r client.Request) []any {
	message := model.Message{Role: roleSystem, Text: r.System}
	parts := r.SystemParts
	switch {
	case r.System == "":
		return nil
	case r.CacheControl == nil || client.IsBlank(message):
		return []any{chatMessage(message, r.Quirks)}
	case parts.Stable == "" || parts.Caller == "" || !cachesUpToMarker(r.Model):
		return []any{markedMessage(message, r)}
	}
	stable := client.Typed("text").With("text", parts.Stable).With(fieldCacheControl, r.CacheControl)
	caller := client.Typed("text").With("text", parts.Caller)
	if r.MarksCaller() {
		caller = caller.With(fieldCacheControl, r.CacheControl)
	}
	return []any{messageWith(message, []client.Object{stable, caller}, r.Quirks)}
}

func cachesUpToMarker(id string) bool {
	return client.IsClaude(id) || gptVersion(id) >= firstWithBreakpoints
}
