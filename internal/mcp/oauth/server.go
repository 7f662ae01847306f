package oauth

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/failure"
)

const (
	serverWellKnown = "/.well-known/oauth-authorization-server"
	openIDWellKnown = "/.well-known/openid-configuration"
)

// Server is an authorization server's validated metadata (RFC 8414, OpenID Connect
// Discovery 1.0). Absent fields are zero.
type Server struct {
	// Issuer identifies the server in stored records and authorization responses (RFC 9207).
	Issuer string
	// AuthorizationEndpoint is the URL of the consent page, or "".
	AuthorizationEndpoint string
	// TokenEndpoint is never "".
	TokenEndpoint string
	// RegistrationEndpoint is the endpoint of RFC 7591, or "".
	RegistrationEndpoint string
	// RevocationEndpoint is the endpoint of RFC 7009, or "".
	RevocationEndpoint string

	ScopesSupported, GrantTypesSupported []string
	// TokenEndpointAuthMethods are the ways in which a client may authenticate; nil
	// means client_secret_basic (RFC 8414 section 2).
	TokenEndpointAuthMethods []string
	// TokenEndpointSigningAlgs are the algorithms of private_key_jwt; nil means any.
	TokenEndpointSigningAlgs []string
	// CodeChallengeMethods are those of PKCE; nil means that PKCE is not advertised.
	CodeChallengeMethods []string
	// ClientIDMetadataDocuments reports whether a client ID may be a metadata URL.
	ClientIDMetadataDocuments bool
	// IssInResponse reports whether authorization responses include iss (RFC 9207).
	IssInResponse bool

	// guessed reports that there is no metadata, so that the endpoints are only the defaults of revision 2025-03-26.
	guessed bool
}

// DiscoverServer fetches an issuer's metadata from the well-known locations, in the order
// that MCP specifies. If all fail, it returns the most informative error.
//
// The issuer in the document must equal the issuer argument (RFC 8414 section 3.3) or the accept argument,
// which is the issuer that the Spec requires, if any.
func (c *Client) DiscoverServer(ctx context.Context, issuer, accept string) (_ Server, err error) {
	defer c.maskKeys(&err)
	return c.discoverServer(ctx, issuer, accept, nil)
}

func (c *Client) discoverServer(ctx context.Context, issuer, accept string, header http.Header) (Server, error) {
	const what = "the issuer of the authorization server"
	target, err := c.parseEndpoint(what, issuer)
	if err != nil {
		return Server{}, err
	}
	if target.RawQuery != "" || target.ForceQuery {
		return Server{}, unusable("%s must not have a query", what)
	}
	var worst error
	for _, candidate := range serverCandidates(target) {
		server, err := c.serverAt(ctx, candidate, issuer, accept, header)
		if err == nil {
			return server, nil
		}
		if worst == nil || errorRank(err) > errorRank(worst) {
			worst = err
		}
		if ctx.Err() != nil || failure.KindOf(err) == failure.KindEgressDenied {
			break
		}
	}
	if _, missing := errors.AsType[*noMetadata](worst); missing {
		unpublished := unusable("the authorization server %s publishes no metadata", identifier(issuer))
		unpublished.cause = worst
		return Server{}, unpublished.withAdvice(setInConfiguration("token_endpoint and authorization_endpoint"))
	}
	return Server{}, worst
}

// serverCandidates returns the locations of an issuer's metadata. It removes one trailing slash before it
// inserts or appends the well-known path (RFC 8414 section 3.1).
func serverCandidates(issuer *url.URL) []string {
	origin := issuer.Scheme + "://" + issuer.Host
	path := strings.TrimSuffix(issuer.EscapedPath(), "/")
	if path == "" {
		return []string{origin + serverWellKnown, origin + openIDWellKnown}
	}
	return []string{origin + serverWellKnown + path, origin + openIDWellKnown + path, origin + path + openIDWellKnown}
}

// noMetadata reports that a location returned 404 or 410.
type noMetadata struct{ status int }

func (e *noMetadata) Error() string { return http.StatusText(e.status) }

// invalidMetadata reports a document that was fetched but failed validation. It is more informative than any
// error from another location.
type invalidMetadata struct{ *Unusable }

func (e invalidMetadata) Unwrap() error { return e.Unusable }

// errorRank ranks the errors from several locations. Higher is more informative.
func errorRank(err error) int {
	if _, refused := errors.AsType[invalidMetadata](err); refused {
		return 3
	}
	if _, again := errors.AsType[*Temporary](err); again {
		return 2
	}
	if _, missing := errors.AsType[*noMetadata](err); missing {
		return 0
	}
	return 1
}

func (c *Client) serverAt(ctx context.Context, where, issuer, accept string, header http.Header) (Server, error) {
	const what = "the authorization server's metadata"
	got, err := c.get(ctx, what, where, header)
	switch {
	case err != nil:
		return Server{}, err
	case got.notFound():
		return Server{}, &noMetadata{got.status}
	case !got.ok():
		return Server{}, got.statusError(what, where)
	}
	document, err := got.document(what, where)
	if err != nil {
		return Server{}, err
	}
	server, err := c.readServer(document, where, issuer, accept)
	if refused, ok := errors.AsType[*Unusable](err); ok {
		return Server{}, invalidMetadata{refused}
	}
	return server, err
}

func (c *Client) readServer(document members, where, issuer, accept string) (Server, error) {
	advertised := document.text("issuer")
	switch {
	case c.Override.Issuer != "":
		advertised = c.Override.Issuer
	case advertised == "":
		return Server{}, unusable("the authorization server's metadata at %s names no issuer", displayRawURL(where)).
			withAdvice(setInConfiguration("issuer"))
	case advertised != issuer && (accept == "" || advertised != accept):
		return Server{}, unusable("the authorization server's metadata at %s has the issuer %s, expected %s",
			displayRawURL(where), identifier(advertised), identifier(issuer)).
			withAdvice("; if you trust it, set issuer under authorization in the configuration")
	}
	server := Server{
		Issuer:                    advertised,
		AuthorizationEndpoint:     document.text("authorization_endpoint"),
		TokenEndpoint:             document.text("token_endpoint"),
		RegistrationEndpoint:      document.text("registration_endpoint"),
		RevocationEndpoint:        document.text("revocation_endpoint"),
		ScopesSupported:           scopeTokens(document.list("scopes_supported")),
		GrantTypesSupported:       document.list("grant_types_supported"),
		TokenEndpointAuthMethods:  document.list("token_endpoint_auth_methods_supported"),
		TokenEndpointSigningAlgs:  document.list("token_endpoint_auth_signing_alg_values_supported"),
		CodeChallengeMethods:      document.list("code_challenge_methods_supported"),
		ClientIDMetadataDocuments: document.flag("client_id_metadata_document_supported"),
		IssInResponse:             document.flag("authorization_response_iss_parameter_supported"),
	}
	server = applyOverride(c.Override, server)
	if server.TokenEndpoint == "" {
		return Server{}, unusable("the authorization server's metadata at %s names no token_endpoint", displayRawURL(where)).
			withAdvice(setInConfiguration("token_endpoint"))
	}
	for _, endpoint := range []struct{ name, url string }{
		{"authorization_endpoint", server.AuthorizationEndpoint},
		{"token_endpoint", server.TokenEndpoint},
		{"registration_endpoint", server.RegistrationEndpoint},
		{"revocation_endpoint", server.RevocationEndpoint},
	} {
		if endpoint.url == "" {
			continue
		}
		if _, err := c.parseEndpoint("the authorization server's "+endpoint.name, endpoint.url); err != nil {
			return Server{}, err
		}
	}
	return server, nil
}

// setInConfiguration returns the advice for an error that a field of [grant.Override] can fix.
func setInConfiguration(field string) string {
	return "; set " + field + " under authorization in the configuration"
}

func (s Server) offersS256() bool { return slices.Contains(s.CodeChallengeMethods, methodS256) }
