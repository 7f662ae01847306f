package oauth

import (
	"context"
	"net/http"
	"net/url"
	"strings"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"github.com/psych-systems/psych-go/secret"
)

// Revoke revokes a token (RFC 7009). hint is access_token, refresh_token or "". An unknown
// token is not an error. Without a revocation endpoint it returns [Unusable].
func (c *Client) Revoke(ctx context.Context, server Server, client Identity, token secret.Text, hint string) error {
	const what = "the revocation endpoint"
	if server.RevocationEndpoint == "" {
		return unusable("the authorization server %s has no revocation_endpoint", identifier(server.Issuer))
	}
	form := url.Values{"token": {token.Reveal()}}
	if hint != "" {
		form.Set("token_type_hint", hint)
	}
	if _, err := c.parseEndpoint(what, server.RevocationEndpoint); err != nil {
		return err
	}
	// x/oauth2 does not implement revocation.
	config := clientcredentials.Config{EndpointParams: form}
	if err := client.authenticate(server, &config); err != nil {
		return err
	}
	header := http.Header{"Content-Type": {"application/x-www-form-urlencoded"}}
	if config.AuthStyle == oauth2.AuthStyleInHeader {
		header.Set("Authorization", "Basic "+basicCredentials(&config))
	} else {
		form.Set("client_id", config.ClientID)
		if config.ClientSecret != "" {
			form.Set("client_secret", config.ClientSecret)
		}
	}
	got, err := c.post(ctx, what, server.RevocationEndpoint, strings.NewReader(form.Encode()), header)
	if err != nil || got.ok() {
		return err
	}
	return got.asError(what, server.RevocationEndpoint, withGrant, secretsOf(&config))
}
