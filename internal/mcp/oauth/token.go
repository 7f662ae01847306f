package oauth

import (
	"context"
	"net/url"
	"time"

	"github.com/psych-systems/psych-go/secret"
)

// Token is a successful token response (RFC 6749 section 5.1).
type Token struct {
	// Access is the access token. It is never empty and is valid in an HTTP header.
	Access secret.Text
	// Refresh is the new refresh token. If it is zero, the previous one remains valid.
	Refresh secret.Text
	// ExpiresIn is the access token's lifetime, or 0 if unknown.
	ExpiresIn time.Duration
	// Scopes are the granted scopes. nil means the requested ones.
	Scopes []string
}

// Exchange redeems an authorization code (RFC 6749 section 4.1.3, RFC 7636 section 4.5).
// The code is sent again only if the server demands a DPoP nonce.
func (c *Client) Exchange(
	ctx context.Context, server Server, client Identity, code, verifier, redirectURI, resource string,
) (Token, error) {
	return c.token(ctx, server, client, nil, resource, url.Values{
		"grant_type":    {"authorization_code"},
		"code":          {code},
		"code_verifier": {verifier},
		"redirect_uri":  {redirectURI},
	})
}

// Refresh redeems a refresh token (RFC 6749 section 6). resource must be the grant's
// original resource. scopes may narrow the grant; nil keeps it unchanged.
func (c *Client) Refresh(
	ctx context.Context, server Server, client Identity, refresh secret.Text, scopes []string, resource string,
) (Token, error) {
	return c.token(ctx, server, client, scopes, resource, url.Values{"grant_type": {"refresh_token"}, "refresh_token": {refresh.Reveal()}})
}

// ClientCredentials requests a token for the client itself (RFC 6749 section 4.4).
func (c *Client) ClientCredentials(
	ctx context.Context, server Server, client Identity, scopes []string, resource string,
) (Token, error) {
	return c.token(ctx, server, client, scopes, resource, url.Values{})
}

const (
	grantJWTBearer = "urn:ietf:params:oauth:grant-type:jwt-bearer"
	typeIDJAG      = "urn:ietf:params:oauth:token-type:id-jag"
)

// JWTBearer redeems a JWT (RFC 7523 section 2.1). client may be zero.
func (c *Client) JWTBearer(
	ctx context.Context, server Server, client Identity, assertion secret.Text, scopes []string, resource string,
) (Token, error) {
	return c.token(ctx, server, client, scopes, resource, url.Values{"grant_type": {grantJWTBearer}, "assertion": {assertion.Reveal()}})
}

// ExchangeIDToken exchanges an ID token at an identity provider for an Identity Assertion
// JWT Authorization Grant (RFC 8693). Redeem the result with [Client.JWTBearer] at the
// authorization server whose issuer is audience.
func (c *Client) ExchangeIDToken(
	ctx context.Context, provider Server, client Identity, idToken secret.Text, audience string, scopes []string, resource string,
) (secret.Text, error) {
	token, err := c.token(ctx, provider, client, scopes, resource, url.Values{
		"grant_type":           {"urn:ietf:params:oauth:grant-type:token-exchange"},
		"requested_token_type": {typeIDJAG},
		"subject_token":        {idToken.Reveal()},
		"subject_token_type":   {"urn:ietf:params:oauth:token-type:id_token"},
		"audience":             {audience},
	})
	return token.Access, err
}
