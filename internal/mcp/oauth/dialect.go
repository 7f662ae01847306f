package oauth

import (
	"cmp"
	"encoding/json"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// decodeJSONOrForm parses a token response regardless of its Content-Type. GitHub and
// proxies in front of it may respond with a form.
func decodeJSONOrForm(body []byte) (members, bool) {
	if document, ok := decode(body); ok {
		return document, true
	}
	text := strings.TrimSpace(string(body))
	form, err := url.ParseQuery(text)
	isTokenResponse := form.Has("access_token") || form.Has("error")
	if err != nil || strings.ContainsAny(text, "<{") || !isTokenResponse {
		return nil, false
	}
	document := members{}
	for name := range form {
		if document[name], err = json.Marshal(form.Get(name)); err != nil {
			return nil, false
		}
	}
	return document, true
}

// standardToken converts a token response to the members and types of RFC 6749.
func standardToken(document members) map[string]any {
	scopes := document.list("scope")
	// Slack nests a user's token, or only its scopes, in authed_user. A different token
	// at the top level is the bot's, and the two must not be mixed.
	if user, ok := decode(document["authed_user"]); ok {
		outer := document.text("access_token")
		inner := user.text("access_token")
		switch {
		case outer == "":
			document = user
			scopes = user.list("scope")
		case len(scopes) == 0 && (inner == "" || inner == outer):
			scopes = user.list("scope")
		}
	}
	token := map[string]any{}
	for _, name := range []string{"access_token", "token_type", "refresh_token", "issued_token_type"} {
		token[name] = document.text(name)
	}
	if seconds := document.seconds("expires_in"); seconds > 0 {
		token["expires_in"] = max(int64(seconds), 1)
	}
	if scopes != nil {
		token["scope"] = strings.Join(scopeTokens(scopes), " ")
	}
	return token
}

// errorText returns the error of a response, which may be a code or an object.
func (m members) errorText() (code, description string) {
	if nested, ok := decode(m["error"]); ok {
		return nested.text("code"), nested.text("message")
	}
	code = m.text("error")
	if code == "" && m.has("access_token") {
		return "", ""
	}
	return code, m.text("error_description")
}

// standardCodes maps GitHub's and Slack's error codes to those of RFC 6749.
var standardCodes = map[string]string{
	"bad_refresh_token":            "invalid_grant",
	"bad_verification_code":        "invalid_grant",
	"invalid_code":                 "invalid_grant",
	"invalid_refresh_token":        "invalid_grant",
	"token_revoked":                "invalid_grant",
	"bad_client_secret":            "invalid_client",
	"incorrect_client_credentials": "invalid_client",
	"invalid_client_id":            "invalid_client",
	"internal_error":               "server_error",
	"ratelimited":                  "temporarily_unavailable",
	"service_unavailable":          "temporarily_unavailable",
}

// ChallengeFields returns a response's WWW-Authenticate fields, including those that AWS
// API Gateway has renamed.
func ChallengeFields(header http.Header) []string {
	return slices.Concat(header.Values("Www-Authenticate"), header.Values("X-Amzn-Remapped-Www-Authenticate"))
}

// TokenChallenge merges the challenges that ask for an OAuth token: Bearer, DPoP, those
// without a scheme, and any other that names resource metadata. The parameters of the one
// that [Bearer] selects take precedence. The result is zero if there is none.
func TokenChallenge(fields []string) Challenge {
	fields = slices.Clone(fields)
	for i, field := range fields {
		if name, _, found := strings.Cut(field, "="); found && !strings.ContainsAny(strings.TrimSpace(name), " \t,") {
			fields[i] = "Bearer " + field
		}
	}
	merged, _ := Bearer(fields)
	for _, challenge := range ParseChallenges(fields) {
		if challenge.Scheme != "bearer" && challenge.Scheme != "dpop" && challenge.ResourceMetadata() == "" {
			continue
		}
		merged.Scheme = cmp.Or(merged.Scheme, challenge.Scheme)
		if merged.Params == nil {
			merged.Params = map[string]string{}
		}
		for name, value := range challenge.Params {
			merged.Params[name] = cmp.Or(merged.Params[name], value)
		}
	}
	return merged
}
