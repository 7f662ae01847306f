package mcpwire

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/redact"
	"github.com/psych-systems/psych-go/secret"
)

// Token holds the credentials of one request. The zero Token sends nothing.
type Token struct {
	Value secret.Text
	// Version numbers the successive tokens of one OAuth grant, so that a rejection can identify the rejected token. It
	// is 0 without a grant.
	Version uint64
	// Headers specifies the header in which Value is sent, and any further headers. If it is nil, Value is sent as
	// "Authorization: Bearer VALUE".
	Headers *Headers
	// Advice is added to the error if the server responds to this token with 401, to name a likely cause. Users and models
	// read it.
	Advice string
}

// Headers specifies the HTTP header in which a token is sent, and further headers to send with it. Names must be in
// canonical form, such as "X-Api-Key", and must not be headers that MCP itself uses, such as Mcp-Session-Id.
type Headers struct {
	// TokenHeader is the name of the header that carries the token. TokenScheme, such as "Bearer", precedes the token
	// in that header unless it is empty.
	TokenHeader, TokenScheme string
	Extra                    []Header
}

// Header is an additional request header.
type Header struct {
	Name  string
	Value secret.Text
	// Literal marks a value that is not a secret, so errors may quote it.
	Literal bool
}

var bearer = &Headers{TokenHeader: fieldAuthorization, TokenScheme: "Bearer"}

// appendCredentials appends the header that carries the exchange's token, and the headers in [Headers.Extra], to
// fields. It fails if a secret contains a character that a header cannot carry.
func (x *httpExchange) appendCredentials(fields []headerField) ([]headerField, error) {
	headers := cmp.Or(x.headers, bearer)
	if x.token != "" {
		if !fitsField(x.token) {
			return nil, x.invalidCredential(headers.TokenHeader)
		}
		value := x.token
		if headers.TokenScheme != "" {
			value = headers.TokenScheme + " " + value
		}
		fields = append(fields, headerField{Name: headers.TokenHeader, Value: value})
	}
	for _, extra := range headers.Extra {
		if !extra.Literal && !fitsField(extra.Value.Reveal()) {
			return nil, x.invalidCredential(extra.Name)
		}
		fields = append(fields, headerField{Name: extra.Name, Value: extra.Value.Reveal()})
	}
	return fields, nil
}

func (x *httpExchange) invalidCredential(header string) error {
	return failure.New(failure.KindSpecInvalid, fmt.Sprintf(
		"%s was not contacted: the credential for its %s header starts or ends with a space, or contains a line break or another invalid character",
		x.wire.subject(), header), nil)
}

// hasCredential reports whether the request carried a token or a secret header.
func (x *httpExchange) hasCredential() bool {
	return x.token != "" || (x.headers != nil && slices.ContainsFunc(x.headers.Extra, func(h Header) bool { return !h.Literal }))
}

// minSecretCookie is the minimum length of a cookie value that is redacted. Shorter values, such as "1" or
// "en", also occur in ordinary text.
const minSecretCookie = 12

// sentCredentials holds the token and extra headers that one request carried. They are redacted from the server's
// responses.
type sentCredentials struct {
	token   string
	headers *Headers
}

// appendValues appends the secrets to values, for redaction. They are the token, and the value of each extra header
// that is not marked Literal.
func (c sentCredentials) appendValues(values []string) []string {
	headers := cmp.Or(c.headers, bearer)
	if c.token != "" {
		values = append(values, c.token)
		// A server may echo the whole header value, so in two cases add the token with its scheme as well. The redactor
		// largely ignores a very short secret, which would match ordinary text, but can recognize "Bearer abc". And the
		// prefix "Basic" tells the redactor to decode the value and redact the password in it too.
		if headers.TokenScheme != "" && (len(c.token) < redact.MinLength || strings.EqualFold(headers.TokenScheme, "Basic")) {
			values = append(values, headers.TokenScheme+" "+c.token)
		}
	}
	for _, extra := range headers.Extra {
		if !extra.Literal {
			values = append(values, extra.Value.Reveal())
		}
	}
	return values
}

// redactor returns a redactor that removes this exchange's token, secret headers and cookies from what the server
// sends.
func (x *httpExchange) redactor() redactor {
	sent := sentCredentials{x.token, x.headers}
	credentials := sent.appendValues(make([]string, 0, 4))
	// A stream can stay open after the token that opened it has been refreshed, and the server may quote the newer
	// token on it. So redact the credentials of the latest request too.
	if latest := x.wire.latest.Load(); latest != nil && *latest != sent {
		credentials = latest.appendValues(credentials)
	}
	x.cookieMu.Lock()
	defer x.cookieMu.Unlock()
	var cookies []string
	for _, cookie := range x.cookies {
		if len(cookie.Value) >= minSecretCookie {
			cookies = append(cookies, cookie.Value)
		}
	}
	found := x.wire.redactors.redactorFor(credentials, cookies)
	found.urlKeys = x.wire.urlKeys
	return found
}
