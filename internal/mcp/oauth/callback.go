package oauth

import (
	"crypto/subtle"
	"net/url"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/secret"
)

// maxAuthorizationCode limits a code's length in bytes. Real codes are far shorter.
const maxAuthorizationCode = 16 << 10

// ReadCallback validates an authorization response (RFC 6749 section 4.1.2) and returns
// its code. It checks state and then iss (RFC 9207). If either is wrong, it neither uses
// nor reports any part of the response.
func ReadCallback(server Server, state string, callback url.Values) (code string, err error) {
	given, once := single(callback, "state")
	if !once || state == "" || subtle.ConstantTimeCompare([]byte(given), []byte(state)) != 1 {
		return "", unauthorized("the authorization response has the wrong state; authorize again")
	}
	iss, once := single(callback, "iss")
	switch hasIss := callback.Has("iss"); {
	case !hasIss && server.IssInResponse:
		return "", unauthorized("the authorization response lacks the iss parameter that %s advertises; authorize again",
			identifier(server.Issuer))
	case hasIss && (!once || server.Issuer == "" || iss != server.Issuer):
		return "", unauthorized("the authorization response is not from the authorization server %s; authorize again",
			identifier(server.Issuer))
	}
	if callback.Has("error") {
		return "", callbackError(server, state, callback)
	}
	code, once = single(callback, "code")
	if !once || !isVisible(code) || len(code) > maxAuthorizationCode {
		return "", unauthorized("the authorization server %s returned no valid code", identifier(server.Issuer))
	}
	return code, nil
}

func callbackError(server Server, state string, callback url.Values) error {
	secrets := []secret.Text{secret.NewText(state)}
	for _, code := range callback["code"] {
		secrets = append(secrets, secret.NewText(code))
	}
	code := codeOf(callback.Get("error"), secrets)
	words := errorSuffix(code, callback.Get("error_description"), secrets)
	switch code {
	case "temporarily_unavailable", "server_error":
		return temporary(nil, "the authorization server %s is temporarily unavailable%s", identifier(server.Issuer), words)
	case "invalid_client":
		return &ClientForgotten{detail{"the authorization server " + identifier(server.Issuer) + " does not recognize the client" + words,
			failure.KindAuthorizationRequired, nil}}
	case "access_denied":
		// The user has usually pressed Cancel, and reads this message. The description may name another cause.
		return denied(code, "the login was cancelled or declined%s", errorSuffix("", callback.Get("error_description"), secrets))
	}
	return denied(code, "the authorization server %s rejected the request%s", identifier(server.Issuer), words)
}

// single returns a parameter's value and reports whether it appears exactly once.
func single(values url.Values, name string) (string, bool) {
	if len(values[name]) != 1 {
		return "", false
	}
	return values[name][0], true
}
