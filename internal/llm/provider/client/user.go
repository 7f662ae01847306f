package client

import (
	"strings"

	"github.com/psych-systems/psych-go/internal/base/lazyregexp"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/messages"
)

var (
	omitUser = NewRule(noUser, "omit the user's hash",
		`safety_identifier|\buser_id\b|\bmetadata\b|\buser\b`, Unsupported+`|extra|unexpected`).Warns(warning.SettingDropped)
	// An error about a message mentions its role, which may be "user". A provider that has blocked a user names the field
	// too, and sending the request without it would evade the block.
	roleWording  = lazyregexp.New(`\brole\b|\bmessages\b|user message`)
	blockWording = lazyregexp.New(`block|suspend|suspicious|banned|abuse|policy|violat|(is|been)( \w+)? (limited|restricted|disabled)|this user|user is`)
)

// userHash returns the value for [API.UserField], or "" to send none.
func (s *session) userHash(p plan) string {
	if p.quirks.Has(noUser) {
		return ""
	}
	return provider.UserHash(s.userKey, messages.Scope{Tenant: s.request.Tenant, Principal: s.request.Principal})
}

// withUser adds the user's hash to a request body. field is an [API.UserField].
func withUser(body Object, field, hash string) Object {
	if field == "" || hash == "" {
		return body
	}
	if outer, inner, nested := strings.Cut(field, "."); nested {
		return body.With(outer, NewObject(inner, hash))
	}
	return body.With(field, hash)
}

// userPlans returns the plan that omits the user's hash. It is in plans if the rejection names the field. Otherwise it is
// a guess, but only if a short test request has needed it too, because the change would be remembered along with whichever
// later guess helps.
func (s *session) userPlans(base plan, rejection *provider.Rejection) (plans, guesses []plan) {
	switch {
	case s.userKey.IsZero() || rejection.Matches(blockWording):
		return nil, nil
	case omitUser.matches(rejection) && !rejection.Matches(roleWording):
		return []plan{base.apply(omitUser)}, nil
	case s.extras.Purpose != provider.AfterProbe || s.userRejected: // on the first try, a guess only leads to the test request
		return nil, []plan{base.apply(omitUser)}
	default:
		return nil, nil
	}
}
