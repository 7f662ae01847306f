package oauth

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"

	"go.uber.org/zap"
)

// Discover finds the MCP server's resource metadata and authorization server, and applies
// the operator's overrides. accept is the issuer that the Spec requires, or "". interactive
// specifies whether the grant needs an authorization endpoint.
func (c *Client) Discover(ctx context.Context, challenge Challenge, accept string, interactive bool) (_ Server, _ ProtectedResource, err error) {
	defer c.maskKeys(&err)
	if c.Override.TokenEndpoint != "" && (!interactive || c.Override.AuthorizationEndpoint != "") {
		server, resource := c.configuredServer(ctx, challenge, accept)
		return server, resource, nil
	}
	resource, absent, err := c.DiscoverResource(ctx, challenge)
	if c.canFallBackToIssuer(err) {
		c.log().Debug("ignoring unusable resource metadata", zap.Error(err))
		resource = ProtectedResource{Resource: c.Resource}
	} else if err != nil {
		return Server{}, resource, err
	}
	if absent {
		server, err := c.LegacyServer(ctx, accept)
		if err == nil {
			server, err = c.confirmIssuer(ctx, server, accept)
		}
		return server, ProtectedResource{Resource: c.Resource}, err
	}
	issuer, err := PickServer(resource, accept)
	if err != nil && c.Override.Issuer == "" {
		return Server{}, resource, err
	}
	server, err := c.DiscoverServer(ctx, cmp.Or(issuer, c.Override.Issuer), accept)
	if issuer != "" && issuer != c.Override.Issuer && c.canFallBackToIssuer(err) {
		server, err = c.DiscoverServer(ctx, c.Override.Issuer, accept)
	}
	return server, resource, err
}

// canFallBackToIssuer reports whether discovery continues at the operator's issuer after err. It does not after
// a transient error, because the grant would then depend on when it was obtained.
func (c *Client) canFallBackToIssuer(err error) bool {
	_, permanent := errors.AsType[*Unusable](err)
	return permanent && c.Override.Issuer != ""
}

// confirmIssuer verifies authorization server metadata that came from the MCP server. If the metadata names
// the Spec's issuer and that issuer is on another origin, confirmIssuer returns the issuer's own metadata
// instead. Any document can name any issuer, and its token endpoint would receive the client's secret.
func (c *Client) confirmIssuer(ctx context.Context, server Server, accept string) (Server, error) {
	if server.Issuer != accept || sameOriginURL(c.Resource, accept) || c.Override.TokenEndpoint != "" {
		return server, nil
	}
	server, err := c.DiscoverServer(ctx, accept, "")
	if _, missing := errors.AsType[*noMetadata](err); missing {
		return Server{}, unusable("the Spec's issuer %s publishes no metadata", identifier(accept)).withAdvice(setInConfiguration("token_endpoint"))
	}
	return server, err
}

// configuredServer describes a server whose endpoints the operator has set. Metadata only
// adds details, such as a registration endpoint, so a failure to fetch it is not an error.
func (c *Client) configuredServer(ctx context.Context, challenge Challenge, accept string) (Server, ProtectedResource) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout()/2)
	defer cancel()
	resource, _, err := c.DiscoverResource(ctx, challenge)
	if err != nil {
		c.log().Debug("ignoring unusable resource metadata", zap.Error(err))
	}
	resource.Resource = cmp.Or(resource.Resource, c.Resource)
	issuers := c.likelyIssuers(resource, accept)
	for _, issuer := range issuers {
		server, err := c.DiscoverServer(ctx, issuer, accept)
		if err == nil {
			return server, resource
		}
		c.log().Debug("ignoring unusable authorization server metadata", zap.Error(err))
	}
	server := Server{Issuer: issuers[0], CodeChallengeMethods: []string{methodS256}}
	if sameOriginURL(c.Override.TokenEndpoint, c.Resource) {
		server.RegistrationEndpoint = originOnly(c.Resource) + "/register" // the default of 2025-03-26
	}
	return applyOverride(c.Override, server), resource
}

// likelyIssuers returns at least one possible issuer of the configured endpoints, best first.
func (c *Client) likelyIssuers(resource ProtectedResource, accept string) []string {
	if issuer := cmp.Or(c.Override.Issuer, accept); issuer != "" {
		return []string{issuer}
	}
	origin := originOnly(cmp.Or(c.Override.AuthorizationEndpoint, c.Override.TokenEndpoint))
	if i := slices.IndexFunc(resource.Servers, func(listed string) bool { return sameOriginURL(listed, origin) }); i >= 0 {
		return []string{resource.Servers[i], origin}
	}
	return append([]string{origin}, resource.Servers[:min(len(resource.Servers), 1)]...)
}

// LegacyServer discovers the authorization server as revision 2025-03-26 specifies: from
// metadata at the MCP server's origin, or else by assuming default endpoints with PKCE
// S256.
//
// Call it only if [Client.DiscoverResource] reported absent metadata. accept is the issuer
// that the Spec requires, or "".
func (c *Client) LegacyServer(ctx context.Context, accept string) (_ Server, err error) {
	defer c.maskKeys(&err)
	own, err := url.Parse(c.Resource)
	if err != nil || own.Host == "" {
		return Server{}, unusable("cannot parse the MCP server's URL")
	}
	origin := own.Scheme + "://" + own.Host
	server, err := c.discoverServer(ctx, origin, accept, http.Header{"Mcp-Protocol-Version": {"2025-03-26"}})
	if _, missing := errors.AsType[*noMetadata](err); !missing {
		return server, err
	}
	if issuer := c.Override.Issuer; issuer != "" && issuer != origin {
		server, err = c.DiscoverServer(ctx, issuer, accept)
		if _, missing := errors.AsType[*noMetadata](err); !missing {
			return server, err
		}
	}
	if accept != "" && accept != c.Override.Issuer && accept != origin && accept != origin+"/" {
		return Server{}, unusable("the MCP server publishes no OAuth metadata that confirms the Spec's issuer %s", identifier(accept)).
			withAdvice(setInConfiguration("the issuer or the endpoints"))
	}
	return applyOverride(c.Override, Server{
		Issuer:                cmp.Or(c.Override.Issuer, origin),
		AuthorizationEndpoint: origin + "/authorize",
		TokenEndpoint:         origin + "/token",
		RegistrationEndpoint:  origin + "/register",
		CodeChallengeMethods:  []string{methodS256},
		guessed:               true,
	}), nil
}
