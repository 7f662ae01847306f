package oauthgrant

import (
	"context"
	"fmt"
	"strings"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/grant"
	"github.com/psych-systems/psych-go/internal/mcp/oauth"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
)

// ErrOtherAccount is the error of [Options.Secrets] for a JWT that names another account than the pool key does. It wraps
// [messages.ErrStaleKey]. Unlike a replaced consent, it does not end the grant: the JWT may name the key's account again.
var ErrOtherAccount = fmt.Errorf("the JWT names another account: %w", messages.ErrStaleKey)

// usesAssertion reports whether the grant is obtained by presenting a JWT.
func (k *Keeper) usesAssertion() bool {
	return k.Config.GetType() == jwtBearer || k.Config.GetType() == tokenExchange
}

// requestUnattended requests a token for r with a grant type that needs no user.
func (k *Keeper) requestUnattended(ctx context.Context, r *record, client oauth.Identity) (oauth.Token, error) {
	oauthClient := k.boundTo(r.proofKey)
	if !k.usesAssertion() {
		return oauthClient.ClientCredentials(ctx, r.server, client, r.requested, r.resource)
	}
	if r.server.Issuer != k.Config.GetIssuer() {
		return oauth.Token{}, failure.New(failure.KindAuthorizationRequired, fmt.Sprintf(
			"the assertion for server %q is for the issuer %q, but the authorization server is %.200q",
			k.Server, k.masked(k.Config.GetIssuer()), k.masked(r.server.Issuer)), nil)
	}
	ctx, cancel := context.WithTimeout(ctx, k.Timeout) // all steps must fit in the claim
	defer cancel()
	assertion, err := k.assertion(ctx, r)
	if err != nil {
		return oauth.Token{}, err
	}
	return oauthClient.JWTBearer(ctx, r.server, client, assertion, r.requested, r.resource)
}

// assertion returns the JWT to present. Assertions are short-lived, so none is stored.
func (k *Keeper) assertion(ctx context.Context, r *record) (secret.Text, error) {
	if k.Config.GetType() == jwtBearer {
		return k.resolveJWT(ctx, k.Config.GetAssertionCredential())
	}
	idToken, err := k.resolveJWT(ctx, k.Config.GetIdTokenCredential())
	if err != nil {
		return secret.Text{}, err
	}
	clientSecret, _, err := credentials(ctx, k.Secrets, k.Key.Scope(), k.Config.GetIdpClientSecretCredential(), "")
	if err != nil {
		return secret.Text{}, err
	}
	// The operator's issuer and endpoint overrides apply to the authorization server, so they are not passed
	// to this client for the identity provider.
	issuer := k.Config.GetIdpIssuer()
	oauthClient := oauth.Client{
		HTTP:     k.HTTP,
		Resource: issuer,
		Timeout:  k.Timeout,
		Logger:   k.Logger,
		Override: grant.Override{Resource: k.Override.Resource},
	}
	provider, err := oauthClient.DiscoverServer(ctx, issuer, "")
	if err != nil {
		return secret.Text{}, err
	}
	client := oauth.Identity{ID: k.Config.GetIdpClientId(), Secret: clientSecret}
	return oauthClient.ExchangeIDToken(ctx, provider, client, idToken, r.server.Issuer, r.requested, r.resource)
}

// resolveJWT reads a credential without the trailing newline that token files often have.
func (k *Keeper) resolveJWT(ctx context.Context, name string) (secret.Text, error) {
	resolved, err := k.Secrets.Resolve(ctx, k.Key.Scope(), name)
	return secret.NewText(strings.TrimSpace(resolved.Value.Reveal())), err
}
