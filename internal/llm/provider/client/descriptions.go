package client

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"unicode/utf8"

	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/model/endpoint"
)

// Some endpoints still enforce OpenAI's former limit on a tool's description. They get a truncated description, and the
// whole text in the tool's schema. Other endpoints must not get that form: it repeats the start of the text, and Ollama
// discards the description of a schema.

// ShortDescription is that limit, in characters.
const ShortDescription = 1024

var (
	moveDescriptions = NewRule(shortDescriptions, "move long descriptions into the schemas", `description|too long|\b1,?024\b`).Lossless().First()

	descriptionWording = regexp.MustCompile(`description`)
)

// hasLongDescription reports whether the quirk shortDescriptions would change the request.
func (e *encoded) hasLongDescription() bool {
	if e.api.EncodeShortTool == nil || e.plan.quirks.Has(shortDescriptions) {
		return false
	}
	return slices.ContainsFunc(e.request.Tools, func(tool model.Tool) bool {
		return len(tool.Description) > ShortDescription && utf8.RuneCountInString(tool.Description) > ShortDescription
	})
}

// mayHideLongDescription reports whether err looks like an outage, but may be the rejection of a long description. That
// holds for status 500, and for another transient error that mentions a description, such as a gateway's 502.
func mayHideLongDescription(err error) bool {
	outage, ok := errors.AsType[*model.Unavailable](err)
	if !ok || outage.RetryAfter > 0 || provider.IsRateLimit(err) {
		return false
	}
	rejection, ok := errors.AsType[*provider.Rejection](err)
	return ok && (rejection.IsServerError() || rejection.Matches(descriptionWording))
}

// adaptToOutage is like [session.adapt] for a cause of which [mayHideLongDescription] is true. If the request has a long
// description, it gets one more attempt with short ones. If that fails in the same way, the result is the earlier error.
//
// That attempt may succeed only because an outage has ended. So the change is remembered only if the previous call with these
// tools needed it too.
func (s *session) adaptToOutage(ctx context.Context, failed *encoded, cause error, call *endpoint.Call) (*encoded, error) {
	if s.wholeDescriptionsErr != nil && failed.plan.quirks.Has(shortDescriptions) {
		return nil, s.wholeDescriptionsErr
	}
	if !failed.hasLongDescription() || s.purpose == provider.Optional || !call.Reset() {
		return nil, cause
	}
	s.wholeDescriptionsErr = cause
	call.ServerErrors = 1
	next := failed.plan.apply(moveDescriptions)
	if s.fixes.get(s.descriptionsKey()).reason == "" {
		next.unproven |= shortDescriptions
	}
	return s.encode(ctx, next)
}

// noteDescriptions records for [session.adaptToOutage] whether an accepted request has needed short descriptions.
func (s *session) noteDescriptions(accepted *encoded) {
	switch {
	case s.wholeDescriptionsErr != nil:
		s.fixes.put(s.descriptionsKey(), learnedFixes{reason: "failed with whole descriptions"})
	case accepted.hasLongDescription() && s.fixes.get(s.descriptionsKey()).reason != "":
		s.fixes.put(s.descriptionsKey(), learnedFixes{})
	}
}

// descriptionsKey includes the tools, because an endpoint with a higher limit may accept those of another Spec.
func (s *session) descriptionsKey() key {
	return s.scope.with("descriptions", fmt.Sprint(hashTools(s.request.Tools)))
}
