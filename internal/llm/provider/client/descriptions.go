package client

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/psych-systems/psych-go/internal/base/lazyregexp"
	"github.com/psych-systems/psych-go/internal/llm/endpoint"
	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/model"
)

// Some endpoints still enforce OpenAI's former limit on a tool's description. They get a truncated description, and the
// whole text in the tool's schema. Other endpoints must not get that form: it repeats the start of the text, and Ollama
// discards the description of a schema.

// ShortDescription is that limit, in characters.
const ShortDescription = 1024

var (
	moveDescriptions = NewRule(shortDescriptions, "move long descriptions into the schemas", lengthWording.String()).Lossless().First()

	lengthWording      = lazyregexp.New(`description|too long|\b1,?024\b`)
	descriptionWording = lazyregexp.New(`description`)
	windowWording      = lazyregexp.New(`token|context`)

	invalidStatuses = []int{http.StatusBadRequest, http.StatusUnprocessableEntity}
	// timeoutStatuses are no rejections, and one more attempt would delay a fallback for long. 524 is Cloudflare's.
	timeoutStatuses = []int{http.StatusRequestTimeout, http.StatusGatewayTimeout, 524}
)

// descriptionEvidence is what the latest call has shown about an endpoint and descriptions of one length.
type descriptionEvidence int

const (
	noEvidence descriptionEvidence = iota
	// wholeAccepted means that the descriptions are not the cause of a vague error. A retry in the short form would only
	// miss the prompt cache.
	wholeAccepted
	// onlyShortAccepted means that the request failed with whole descriptions, and then succeeded with short ones.
	onlyShortAccepted
	// neitherAccepted means that both forms failed, as in an outage. Trying both on each retry would double the requests.
	// So calls send only the short form, which every endpoint accepts, until one succeeds.
	neitherAccepted
)

// wholeAcceptedTTL is short because a gateway may switch to a provider that enforces the limit.
const wholeAcceptedTTL = 10 * time.Minute

// longestDescription returns the length of the longest description in characters, or 0 if none exceeds the limit.
func longestDescription(tools []model.Tool) int {
	longest := 0
	for _, tool := range tools {
		if len(tool.Description) > max(longest, ShortDescription) {
			longest = max(longest, utf8.RuneCountInString(tool.Description))
		}
	}
	if longest <= ShortDescription {
		return 0
	}
	return longest
}

// hasLongDescription reports whether the quirk shortDescriptions would change the request.
func (e *encoded) hasLongDescription() bool {
	return e.api.EncodeShortTool != nil && !e.plan.quirks.Has(shortDescriptions) && longestDescription(e.request.Tools) > 0
}

// mayHideLongDescription reports whether err looks like an outage or a context overflow, but may be the rejection of a long
// description. Examples are a gateway's bare 502 and "Input is too long". If an error quotes a description such as "Sets a
// spending limit", it can also look like an unpaid account.
func (s *session) mayHideLongDescription(err error) bool {
	rejection, ok := errors.AsType[*provider.Rejection](err)
	if !ok || provider.IsRateLimit(err) {
		return false
	}
	var isVague bool
	switch outage, ok := errors.AsType[*model.Unavailable](err); {
	case ok && outage.RetryAfter == 0:
		isVague = !slices.Contains(timeoutStatuses, rejection.Status())
	case rejection.Class == provider.Overflow:
		isVague = !rejection.Matches(windowWording)
	case rejection.Class == provider.Denied && slices.Contains(invalidStatuses, rejection.Status()):
		return rejection.Matches(lengthWording)
	default:
		return false
	}
	return rejection.Matches(descriptionWording) || (isVague && s.latestEvidence() != wholeAccepted)
}

// tryShortDescriptions is like [session.adapt] for a cause of which [session.mayHideLongDescription] is true. If the request
// has a long description, it gets one more attempt with short ones. If both errors are outages, the result is the earlier one.
//
// That attempt may succeed only because an outage has ended. So the change is remembered only if a call that finished before
// this one started has needed it too.
func (s *session) tryShortDescriptions(ctx context.Context, failed *encoded, cause error, call *endpoint.Call) (*encoded, error) {
	if s.wholeDescriptionsErr != nil && failed.plan.quirks.Has(shortDescriptions) {
		s.fixes.put(s.descriptionsKey(), learnedFixes{descriptions: neitherAccepted})
		if isOutage(cause) && isOutage(s.wholeDescriptionsErr) {
			return nil, s.wholeDescriptionsErr
		}
		return nil, cause
	}
	if !failed.hasLongDescription() || s.extras.Purpose == provider.Optional || !call.Reset() {
		return nil, cause
	}
	s.wholeDescriptionsErr = cause
	if isOutage(cause) { // the request has used up its retries
		call.Attempts = 1
		call.ServerErrors = 1
	}
	next := failed.plan.apply(moveDescriptions)
	if s.evidenceAtStart != onlyShortAccepted {
		next.unproven |= shortDescriptions
	}
	return s.encode(ctx, next)
}

// noteRateLimit is called for a request that has hit a rate limit. If that was the attempt with short descriptions, the next
// call must start with those. Otherwise the rejected whole form could use up a tight limit on every retry.
func (s *session) noteRateLimit() {
	if s.wholeDescriptionsErr != nil {
		s.fixes.put(s.descriptionsKey(), learnedFixes{descriptions: neitherAccepted})
	}
}

func isOutage(err error) bool {
	_, ok := errors.AsType[*model.Unavailable](err)
	return ok
}

// noteDescriptions stores the [descriptionEvidence] of an accepted request.
func (s *session) noteDescriptions(accepted *encoded) {
	switch {
	case accepted.hasLongDescription():
		s.fixes.putFor(s.descriptionsKey(), learnedFixes{descriptions: wholeAccepted}, wholeAcceptedTTL)
	case s.wholeDescriptionsErr != nil:
		s.fixes.put(s.descriptionsKey(), learnedFixes{descriptions: onlyShortAccepted})
	case s.latestEvidence() == neitherAccepted:
		s.fixes.put(s.descriptionsKey(), learnedFixes{})
	}
}

func (s *session) latestEvidence() descriptionEvidence {
	if longestDescription(s.request.Tools) == 0 {
		return noEvidence
	}
	return s.fixes.get(s.descriptionsKey()).descriptions
}

// descriptionsKey includes the length, because an endpoint with a higher limit may accept the tools of another Spec.
func (s *session) descriptionsKey() key {
	return s.scope.with("descriptions", strconv.Itoa(longestDescription(s.request.Tools)))
}
