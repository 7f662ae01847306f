package oauth

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/secret"
)

// Registration is a dynamic client registration request (RFC 7591 section 2). Zero fields
// are omitted.
type Registration struct {
	// Name is shown to the user on the consent page.
	Name string
	// ApplicationType is native or web.
	ApplicationType string
	RedirectURIs    []string
	GrantTypes      []string
	Scopes          []string
	// AuthMethod is the requested authentication method, or "" for one that the server
	// supports. The response may assign another.
	AuthMethod string
}

type registrationBody struct {
	Name            string   `json:"client_name,omitempty"`
	ApplicationType string   `json:"application_type,omitempty"`
	RedirectURIs    []string `json:"redirect_uris,omitempty"`
	GrantTypes      []string `json:"grant_types,omitempty"`
	ResponseTypes   []string `json:"response_types,omitempty"`
	Scope           string   `json:"scope,omitempty"`
	AuthMethod      string   `json:"token_endpoint_auth_method,omitempty"`
}

// Register registers a client. The response is authoritative (RFC 7591 section 3.2.1): a
// client without a secret is public. If the response names no authentication method, the
// requested one applies.
func (c *Client) Register(ctx context.Context, server Server, r Registration) (_ Identity, err error) {
	defer c.maskKeys(&err)
	const what = "the registration endpoint"
	if server.RegistrationEndpoint == "" {
		return Identity{}, unauthorized("the authorization server %s does not support dynamic registration", identifier(server.Issuer)).
			withAdvice("; set preregistered_client_id")
	}
	if _, err := c.parseEndpoint(what, server.RegistrationEndpoint); err != nil {
		return Identity{}, err
	}
	request := registrationBody{
		Name:            r.Name,
		ApplicationType: r.ApplicationType,
		RedirectURIs:    r.RedirectURIs,
		GrantTypes:      r.GrantTypes,
		Scope:           strings.Join(r.Scopes, " "),
		AuthMethod:      cmp.Or(r.AuthMethod, methodToRequest(server.TokenEndpointAuthMethods)),
	}
	if slices.Contains(r.GrantTypes, "authorization_code") {
		request.ResponseTypes = []string{"code"}
	}
	body, err := json.Marshal(request)
	if err != nil {
		return Identity{}, unusable("cannot encode the registration request")
	}
	got, err := c.post(ctx, what, server.RegistrationEndpoint, bytes.NewReader(body), http.Header{"Content-Type": {"application/json"}})
	if err != nil {
		return Identity{}, err
	}
	if server.guessed && isForeign(got) {
		return Identity{}, withoutOAuth(got)
	}
	if document, ok := decode(got.body); !got.ok() || (ok && document.text("error") != "") {
		return Identity{}, got.asError(what, server.RegistrationEndpoint, withoutGrant, nil)
	}
	return readRegistration(got, server, request.AuthMethod)
}

// mayNeedKey ends the error for a server that rejects requests without a token, and shows no sign of OAuth.
const mayNeedKey = "; the server may need an API key instead of a login"

// isForeign reports whether a response shows that its URL is no registration endpoint. A server that wants an API key
// may also demand it at every path.
func isForeign(got reply) bool {
	return got.notFound() || got.demandsCredential() || got.status == http.StatusMethodNotAllowed
}

// withoutOAuth returns the error for a server that has neither metadata nor the default registration endpoint. The
// documents may be missing only briefly, so a 404 is transient.
func withoutOAuth(got reply) error {
	const message = "no OAuth metadata was found" + mayNeedKey
	if !got.notFound() {
		return denied("", message)
	}
	err := temporary(nil, message)
	err.Status = got.status
	return err
}

// methodToRequest returns the authentication method to register with. It returns "" if the server supports the
// default of RFC 7591, client_secret_basic, or no usable method.
func methodToRequest(supported []string) string {
	if len(supported) == 0 || slices.Contains(supported, methodBasic) {
		return ""
	}
	for _, method := range []string{methodPost, methodNone} {
		if slices.Contains(supported, method) {
			return method
		}
	}
	return ""
}

// assumedMethod returns the authentication method of a client whose registration response has a secret but
// names no method. That is the requested method if it uses a secret. Otherwise the server has replaced it, with
// one that its metadata supports.
func assumedMethod(requested string, supported []string) string {
	if requested == methodBasic || requested == methodPost {
		return requested
	}
	return cmp.Or(methodToRequest(supported), methodBasic)
}

func readRegistration(got reply, server Server, requestedMethod string) (Identity, error) {
	const what = "the registration endpoint"
	document, err := got.document(what, server.RegistrationEndpoint)
	if err != nil {
		return Identity{}, err
	}
	identity := Identity{ID: document.text("client_id"), Method: methodNone}
	if !isVisible(identity.ID) {
		return Identity{}, unusable("%s at %s returned no valid client_id", what, displayRawURL(server.RegistrationEndpoint))
	}
	value := document.text("client_secret")
	if value == "" {
		return identity, nil
	}
	method := cmp.Or(document.text("token_endpoint_auth_method"), assumedMethod(requestedMethod, server.TokenEndpointAuthMethods))
	switch method {
	case methodNone:
		return identity, nil
	case methodBasic, methodPost:
	default:
		return Identity{}, unusable("%s at %s assigned the authentication method %s, which is not supported for dynamically registered clients",
			what, displayRawURL(server.RegistrationEndpoint), excerpt(method, maxCode))
	}
	identity.Method = method
	identity.Secret = secret.NewText(value)
	identity.SecretExpires = document.unixTime("client_secret_expires_at")
	return identity, nil
}

// isVisible reports whether a text is printable ASCII, spaces included, and not
// empty (RFC 6749 appendix A, VSCHAR).
func isVisible(text string) bool {
	return text != "" && !strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r > '~' })
}
