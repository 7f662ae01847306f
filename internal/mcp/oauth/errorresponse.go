package oauth

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/secret"
)

// denied returns a [Denied] error. Scope errors get the kind failure.KindInsufficientScope. If the server rejects the
// resource parameter, as Microsoft Entra ID does unless it matches the scopes, the error names the setting.
func denied(code, format string, args ...any) *Denied {
	kind := failure.KindAuthorizationRequired
	if code == "invalid_scope" || code == "insufficient_scope" {
		kind = failure.KindInsufficientScope
	}
	err := &Denied{detail{fmt.Sprintf(format, args...), kind, nil}, code}
	if code == "invalid_target" { // RFC 8707 section 2
		err.advise("; to change or omit the resource parameter, set resource under authorization in the configuration")
	}
	return err
}

// errorSuffix formats a server's error code and description for the end of an error message.
func errorSuffix(code, description string, secrets []secret.Text) string {
	text := excerpt(redact(description, secrets), maxServerText)
	switch {
	case code != "" && text != "":
		return " (" + code + ", " + text + ")"
	case code+text != "":
		return " (" + code + text + ")"
	}
	return ""
}

// requestKind determines how an endpoint's error codes are interpreted.
type requestKind int

const (
	// withGrant is a request that presents a client or grant, which the response may declare invalid.
	withGrant requestKind = iota
	// withoutGrant is a request that presents neither.
	withoutGrant
)

// asError classifies an error response of the token, registration or revocation endpoint, including one with a
// 2xx status (RFC 6749 section 5.2). Only an OAuth error code can invalidate a grant or client, because any
// other response may come from a proxy.
func (a reply) asError(what, where string, about requestKind, secrets []secret.Text) error {
	document, _ := decodeJSONOrForm(a.body)
	code, description := document.errorText()
	code = codeOf(code, secrets)
	subject := fmt.Sprintf("%s at %s returned %d %s", what, displayRawURL(where), a.status, http.StatusText(a.status))
	if a.ok() {
		subject = fmt.Sprintf("%s at %s rejected the request", what, displayRawURL(where))
	}
	message := strings.TrimSpace(subject) + errorSuffix(code, description, secrets)
	code = cmp.Or(standardCodes[code], code)
	switch {
	case a.transient(), code == "temporarily_unavailable", code == "server_error", code == "slow_down":
		err := temporary(nil, "%s", message)
		err.Status = a.status
		err.RetryAfter = a.retryAfter()
		return err
	case code == "" && (a.isHTML() || a.notFound()):
		err := temporary(nil, "%s", message)
		err.Status = a.status
		return err
	case code == "" || about == withoutGrant:
		return denied(code, "%s", message)
	case code == "invalid_grant":
		return &GrantEnded{detail{message, failure.KindAuthorizationRequired, nil}}
	case code == "invalid_client", code == "unauthorized_client" && a.status == http.StatusUnauthorized:
		// Some servers respond to a wrong secret with unauthorized_client and 401. With 400, the code means
		// that the client may not use the grant type.
		return &ClientForgotten{detail{message, failure.KindAuthorizationRequired, nil}}
	}
	return denied(code, "%s", message)
}
