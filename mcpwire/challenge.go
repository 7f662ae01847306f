package mcpwire

import (
	"net/http"

	"github.com/psych-systems/psych-go/oauth"
)

// standardStatus returns the status, 401 or 403, that RFC 6750 prescribes for a response's challenge. Servers
// and gateways often confuse the two. It returns 0 if a new token would not help.
func (x *httpExchange) standardStatus(status int, fields []string) int {
	challenge := oauth.TokenChallenge(fields)
	switch code := challenge.Error(); {
	case x.wire.Granted && x.version == 0:
		return http.StatusUnauthorized
	case code == "insufficient_scope" && (status == http.StatusForbidden || len(challenge.Scopes()) > 0):
		return http.StatusForbidden
	case status == http.StatusUnauthorized, code == "invalid_token":
		return http.StatusUnauthorized
	}
	return 0
}
