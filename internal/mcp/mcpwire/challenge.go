package mcpwire

import (
	"net/http"

	"github.com/psych-systems/psych-go/internal/mcp/oauth"
)

// standardStatus returns the status that a 401 or 403 response should have had according to RFC 6750: 401 if the
// request needs a new token, 403 if it needs more scopes, and 0 if no token would help. fields holds the response's
// WWW-Authenticate values. Servers and gateways often confuse the two statuses; for example, a 403 with the error
// invalid_token yields 401.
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

// correctStatus changes a response's status to 401 if the response asks for a token but uses another status. Two cases
// occur in practice. An access proxy redirects to its login page and puts the WWW-Authenticate challenge on the
// redirect, and some servers reject a missing or invalid token with 400.
//
// redirected is the challenge of the last redirect that had one. If that redirect was followed, response is the login
// page itself.
func (x *httpExchange) correctStatus(response *http.Response, redirected []string) {
	fields := redirected
	if response.StatusCode == http.StatusBadRequest {
		fields = oauth.ChallengeFields(response.Header)
	}
	if len(fields) == 0 {
		return
	}
	challenge := oauth.TokenChallenge(fields)
	needsToken := isRedirect(response.StatusCode)
	switch response.StatusCode {
	case http.StatusOK:
		needsToken = mediaType(response.Header.Get(fieldContentType)) == "text/html" // the login page
	case http.StatusBadRequest:
		needsToken = challenge.Error() == "invalid_token" || (x.wire.Granted && x.version == 0)
	}
	if needsToken && challenge.Scheme != "" {
		response.StatusCode = http.StatusUnauthorized
		response.Header["Www-Authenticate"] = fields
	}
}
