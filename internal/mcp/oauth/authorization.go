package oauth

import (
	"crypto/rand"
	"encoding/base64"
	"net/url"
	"slices"
	"strings"

	"golang.org/x/oauth2"

	"github.com/psych-systems/psych-go/internal/base/hostname"
)

// methodS256 is the only supported code challenge method (RFC 7636 section 4.2).
const methodS256 = "S256"

// AuthorizationRequest holds the parameters of one authorization request. State and
// Verifier must not be reused.
type AuthorizationRequest struct {
	ClientID, RedirectURI, State, Verifier string
	// Resource is the metadata's resource identifier; "" sends none.
	Resource string
	// Scopes are the requested scopes. If empty, the server chooses.
	Scopes []string
}

// NewVerifier returns a code verifier of 256 random bits (RFC 7636 section 4.1).
func NewVerifier() string { return oauth2.GenerateVerifier() }

// NewState returns a state of 256 random bits (RFC 6749 section 10.12).
func NewState() string {
	random := make([]byte, 32)
	_, _ = rand.Read(random) // crypto/rand.Read never returns an error
	return base64.RawURLEncoding.EncodeToString(random)
}

// AuthorizationURL returns the URL of the consent page (RFC 6749 section 4.1.1). The
// endpoint must use https or loopback, and the server must advertise PKCE with S256 unless
// [grant.Override.AssumeS256] is set.
func (c *Client) AuthorizationURL(server Server, r AuthorizationRequest) (string, error) {
	const what = "the authorization server's authorization_endpoint"
	if err := ValidateOverride(c.Override); err != nil {
		return "", unusable("%v", err)
	}
	server = applyOverride(c.Override, server)
	if server.AuthorizationEndpoint == "" {
		return "", unauthorized("the authorization server %s has no authorization_endpoint", identifier(server.Issuer)).withAdvice(setInConfiguration("one"))
	}
	page, err := c.parseEndpoint(what, server.AuthorizationEndpoint)
	if err != nil {
		return "", err
	}
	if page.Scheme == "http" && !hostname.MayBeLocal(page.Hostname()) {
		return "", unusable("%s is %s; it must use https or a loopback address", what, displayURL(page))
	}
	if !server.offersS256() && !c.Override.AssumeS256 {
		named := "is missing from its metadata"
		if len(server.CodeChallengeMethods) > 0 {
			named = "names " + excerpt(strings.Join(server.CodeChallengeMethods, ", "), maxServerText)
		}
		return "", unusable("the authorization server %s does not advertise PKCE with S256: code_challenge_methods_supported %s", identifier(server.Issuer), named).
			withAdvice("; if it supports S256 anyway, set assume_s256 under authorization in the configuration")
	}
	if r.ClientID == "" || r.State == "" || r.Verifier == "" || r.RedirectURI == "" {
		return "", unauthorized("an authorization request needs a client id, a redirect URI, a state and a code verifier")
	}
	// Preserve the endpoint's own query parameters (RFC 6749 section 3.1).
	query, err := url.ParseQuery(page.RawQuery)
	if err != nil {
		return "", unusable("%s has an invalid query", what)
	}
	for _, name := range []string{"scope", "resource", "response_mode", "request", "request_uri"} {
		query.Del(name)
	}
	query.Set("response_type", "code")
	query.Set("client_id", r.ClientID)
	query.Set("redirect_uri", r.RedirectURI)
	query.Set("state", r.State)
	query.Set("code_challenge", oauth2.S256ChallengeFromVerifier(r.Verifier))
	query.Set("code_challenge_method", methodS256)
	if len(r.Scopes) > 0 {
		query.Set("scope", strings.Join(r.Scopes, " "))
	}
	if slices.Contains(r.Scopes, "offline_access") {
		// Without prompt=consent the server ignores the scope and issues no refresh token (OpenID Connect Core
		// 1.0 section 11). The endpoint's own values stay, except "none", which cannot be combined with others.
		prompts := slices.DeleteFunc(strings.Fields(query.Get("prompt")), func(value string) bool { return value == "none" || value == "consent" })
		query.Set("prompt", strings.Join(append(prompts, "consent"), " "))
	}
	if resource := c.resource(r.Resource); resource != "" {
		query.Set("resource", resource)
	}
	if c.DPoP != nil {
		query.Set("dpop_jkt", c.DPoP.Thumbprint())
	}
	for name, value := range extraParameters(c.Override) {
		query.Del(name)
		if value != "" {
			query.Set(name, value)
		}
	}
	page.RawQuery = query.Encode()
	return page.String(), nil
}
