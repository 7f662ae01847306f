package oauth

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/secret"
)

const tokenEndpoint = "the token endpoint"

// Prover proves possession of a DPoP key to an authorization server (RFC 9449).
type Prover interface {
	// Thumbprint returns the public key's SHA-256 thumbprint.
	Thumbprint() string
	// Proof returns a new proof for a request, with the latest nonce.
	Proof(request *http.Request) (string, error)
	// Observe receives the header of every token response, which may hold a nonce.
	Observe(header http.Header)
}

// token requests a token of any grant type.
func (c *Client) token(ctx context.Context, server Server, client Identity, scopes []string, resource string, form url.Values) (_ Token, err error) {
	defer c.maskKeys(&err)
	server = applyOverride(c.Override, server)
	if _, err := c.parseEndpoint(tokenEndpoint, server.TokenEndpoint); err != nil {
		return Token{}, err
	}
	resource = c.resource(resource)
	if resource != "" {
		form.Set("resource", resource)
	}
	// Both attempts share one timeout, because the caller's lock on the grant expires after a time that is
	// derived from it.
	ctx, cancel := context.WithTimeout(ctx, c.timeout())
	defer cancel()
	token, err := c.requestToken(ctx, server, client, scopes, form)
	if c.demandsNonce(err) {
		token, err = c.requestToken(ctx, server, client, scopes, form)
	}
	if c.demandsNonce(err) {
		again := temporary(nil, "%v", err) // the grant is still valid
		again.Status = http.StatusBadRequest
		return Token{}, again
	}
	return token, err
}

func (c *Client) demandsNonce(err error) bool {
	rejected, ok := errors.AsType[*Denied](err)
	return ok && c.DPoP != nil && rejected.Code == "use_dpop_nonce"
}

// requestToken sends one request. It uses clientcredentials.Config for every grant type,
// because oauth2.Config cannot add resource or a client assertion to a refresh.
func (c *Client) requestToken(ctx context.Context, server Server, client Identity, scopes []string, form url.Values) (Token, error) {
	config := clientcredentials.Config{
		TokenURL:       server.TokenEndpoint,
		Scopes:         scopes,
		EndpointParams: form,
		AuthStyle:      oauth2.AuthStyleInParams,
	}
	if client.ID != "" || form.Get("grant_type") != grantJWTBearer {
		if err := client.authenticate(server, &config); err != nil {
			return Token{}, err
		}
	}
	transport := tokenTransport{c, secretsOf(&config)}
	granted, err := config.Token(context.WithValue(ctx, oauth2.HTTPClient, &http.Client{Transport: transport}))
	// Some issuers advertise several methods, but accept only the one with which the client was registered.
	if rejected, ok := errors.AsType[*ClientForgotten](err); ok && (!client.Secret.IsZero() || !client.Key.IsZero()) {
		rejected.advise("; check the client's ID and credential, and set oauth.token_endpoint_auth_method to the method with which it is registered")
	}
	if known, ok := errors.AsType[failure.Failure](err); ok {
		return Token{}, known
	}
	if err != nil { // its text may quote the response
		return Token{}, unusable("%s at %s returned no access_token", tokenEndpoint, displayRawURL(config.TokenURL))
	}
	if problem, advice := c.tokenProblem(granted, form.Get("requested_token_type")); problem != "" {
		return Token{}, unusable("%s at %s returned %s", tokenEndpoint, displayRawURL(config.TokenURL), problem).withAdvice(advice)
	}
	token := Token{Access: secret.NewText(granted.AccessToken)}
	// granted.RefreshToken repeats the request's token if the response has none.
	if refresh, _ := granted.Extra("refresh_token").(string); refresh != "" {
		token.Refresh = secret.NewText(refresh)
	}
	if seconds, ok := granted.Extra("expires_in").(float64); ok {
		token.ExpiresIn = time.Duration(seconds) * time.Second
	}
	if scope, ok := granted.Extra("scope").(string); ok {
		token.Scopes = strings.Fields(scope)
	}
	return token, nil
}

// tokenProblem describes why a token is unusable, or returns "". advice names a setting that would help, if any. Vendors use
// token_type for labels such as "user", so an unrecognized type is treated as a bearer token.
func (c *Client) tokenProblem(token *oauth2.Token, requestedType string) (problem, advice string) {
	switch kind := strings.ToLower(token.TokenType); {
	case !isVisible(token.AccessToken) || strings.Contains(token.AccessToken, " "):
		return "a token that is not valid in an HTTP header", ""
	case requestedType != "":
		if token.Extra("issued_token_type") != requestedType {
			return "a token whose issued_token_type is not " + requestedType, ""
		}
	case c.DPoP != nil:
		if kind != "dpop" {
			return "a token that is not DPoP-bound", "; enable DPoP at the authorization server or remove oauth.dpop"
		}
	case kind == "dpop":
		return "a DPoP token", "; set oauth.dpop to true"
	case kind == "mac", kind == "pop", kind == "n_a":
		return `a token of the unsupported type "` + kind + `"`, ""
	}
	return "", ""
}

// tokenTransport sends the requests of x/oauth2 under this package's limits. It classifies
// error responses and converts successful ones to the standard format.
type tokenTransport struct {
	client  *Client
	secrets []secret.Text
}

// RoundTrip implements [http.RoundTripper].
func (t tokenTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	defer request.Body.Close() //nolint:errcheck // an in-memory reader
	form, err := io.ReadAll(request.Body)
	if err != nil {
		return nil, err
	}
	where := request.URL.String()
	header := request.Header.Clone()
	prover := t.client.DPoP
	if prover != nil {
		proof, err := prover.Proof(request)
		if err != nil {
			return nil, unusable("cannot sign a DPoP proof")
		}
		header.Set("Dpop", proof)
	}
	got, err := t.client.post(request.Context(), tokenEndpoint, where, bytes.NewReader(form), header)
	if err != nil {
		return nil, err
	}
	if prover != nil {
		prover.Observe(got.header)
	}
	document, ok := decodeJSONOrForm(got.body)
	if code, description := document.errorText(); !got.ok() || cmp.Or(code, description) != "" {
		return nil, got.asError(tokenEndpoint, where, withGrant, t.secrets)
	}
	if !ok {
		return nil, temporary(nil, "%s at %s did not return a JSON object", tokenEndpoint, displayRawURL(where))
	}
	body, err := json.Marshal(standardToken(document))
	if err != nil {
		return nil, err
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(bytes.NewReader(body))}, nil
}
