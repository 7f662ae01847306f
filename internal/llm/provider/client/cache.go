package client

import (
	"slices"
	"time"

	"github.com/psych-systems/psych-go/internal/base/lazyregexp"
	"github.com/psych-systems/psych-go/model"
)

// claudeModel matches the model IDs under which gateways offer Claude. Claude caches a prompt only if the request has
// cache markers.
var claudeModel = lazyregexp.New(`(?i)claude|\banthropic[./]`)

// googleRoute matches OpenRouter's IDs for Google's models, also behind LiteLLM. Gemini caches a prompt without markers,
// and pydantic-ai reports that a marker on the last message makes OpenRouter bill the prompt twice at Vertex AI. One
// endpoint serves all vendors, so its option cannot make this exception. The host is not checked, because a company's
// gateway may stand in front of OpenRouter.
var googleRoute = lazyregexp.New(`(?i)^(openrouter/)?~?google/`)

// IsClaude reports whether a model ID names Claude.
func IsClaude(id string) bool { return claudeModel.MatchString(id) }

// selectCache decides whether the request has prompt cache markers, and with which lifetime.
func (s *session) selectCache(e *encoded) {
	wanted := e.api.NativeCache || IsClaude(s.request.Model)
	if s.cacheMarkers != nil {
		wanted = *s.cacheMarkers
		e.request.NoCacheMarkers = !wanted
	}
	isGoogleModel := googleRoute.MatchString(s.request.Model) && !IsClaude(s.request.Model)
	if !wanted || isGoogleModel || e.request.SingleUse || e.request.Quirks.Has(noCache) {
		return
	}
	e.request.CacheControl = Typed("ephemeral")
	if s.cacheTTL == time.Hour && !e.request.Quirks.Has(noCacheTTL) {
		e.request.CacheControl = e.request.CacheControl.With("ttl", "1h")
	}
}

// MarksCaller reports whether the caller's instructions get a cache marker of their own, through which conversations with
// the same instructions share them. Claude allows four markers, and a gateway or extra_body may add one. So only a
// conversation's first request has this marker, in place of the one for the end of the previous request.
func (r Request) MarksCaller() bool {
	return !slices.ContainsFunc(r.Messages, func(message model.Message) bool { return message.Role == model.RoleAssistant })
}

// oneHourWrites returns how many tokens were written to the prompt cache with a lifetime of one hour, or nil if there
// were none. Most gateways do not report cache writes by lifetime. In that case all writes count if the request asked
// for one hour.
func (e *encoded) oneHourWrites(usage model.Usage) *int64 {
	count := usage.CacheWrite1h
	if count == nil && e.request.CacheControl.Has("ttl") {
		count = usage.CacheWrite
	}
	if count == nil || usage.CacheWrite == nil || min(*count, *usage.CacheWrite) <= 0 {
		return nil
	}
	return new(min(*count, *usage.CacheWrite))
}
