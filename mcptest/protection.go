package mcptest

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"strings"
)

const resourceWellKnown = "/.well-known/oauth-protected-resource"

// Protection configures a [Protected] server. The zero value publishes complete metadata at
// both well-known paths and in the challenge, and requires no scope.
type Protection struct {
	// Resource is the server's resource identifier and token audience. The default is its URL.
	// $URL and $ORIGIN expand to the server's URL and origin.
	Resource string
	// Audience validates a token's audience. If nil, the audience must equal Resource.
	Audience func(resource string) bool
	// Metadata changes the resource's metadata before it is served.
	Metadata func(document map[string]any)
	// Challenge modifies the challenge parameters. If it removes them all, no challenge is sent.
	Challenge func(status int, params map[string]string)
	// Scopes maps the selectors of [Server.On], such as "tools/list" or [CallOf], to required
	// scopes. The most specific selector applies, and [Any] is the fallback.
	Scopes map[string][]string
	// Open lists the operations that need no token.
	Open []string
	// Within serves the authorization server on the MCP server's origin, without resource
	// metadata, as in revision 2025-03-26.
	Within bool
}

// protection is a [Protection] with its authorization server.
type protection struct {
	Protection
	authorization *AuthorizationServer
}

// Protected makes the server require tokens from an authorization server. A token that is
// expired, revoked or for another resource gets 401, and one that lacks a scope gets 403,
// each with a challenge (RFC 6750 section 3, RFC 9728 section 5.1). Metadata responses can
// be scripted by path, as in On("/.well-known/oauth-protected-resource/mcp", Status(503, "",
// "")).
func Protected(by *AuthorizationServer, how Protection) Option {
	return func(s *settings) { s.protection = &protection{how, by} }
}

// MetadataURL returns the path-specific metadata URL of a [Protected] server.
func (s *Server) MetadataURL() string {
	return s.Origin() + resourceWellKnown + strings.TrimPrefix(s.URL(), s.Origin())
}

func (s *Server) resource() string {
	return strings.NewReplacer("$URL", s.URL(), "$ORIGIN", s.Origin()).Replace(cmp.Or(s.protection.Resource, "$URL"))
}

// isAudience reports whether the server accepts tokens for a resource.
func (s *Server) isAudience(resource string) bool {
	if check := s.protection.Audience; check != nil {
		return check(resource)
	}
	return resource == s.resource()
}

// answerOAuth handles a protected server's metadata and OAuth requests. It returns nil for others.
func (s *Server) answerOAuth(x *Exchange) *reply {
	if s.protection == nil {
		return nil
	}
	path := x.Request.path()
	if s.protection.Within {
		if s.isEndpoint(path) {
			s.protection.authorization.record(x.Request)
			return new(s.protection.authorization.answer(x))
		}
		if strings.HasPrefix(path, resourceWellKnown) {
			return &reply{status: http.StatusNotFound}
		}
		return nil
	}
	if x.Request.HTTPMethod != http.MethodGet || (path != resourceWellKnown && path != resourceWellKnown+strings.TrimPrefix(s.URL(), s.Origin())) {
		return nil
	}
	document := map[string]any{
		"resource":                 s.resource(),
		"authorization_servers":    []string{s.protection.authorization.Issuer()},
		"bearer_methods_supported": []string{"header"},
	}
	if scopes := s.protection.allScopes(); len(scopes) > 0 {
		document["scopes_supported"] = scopes
	}
	if s.protection.Metadata != nil {
		s.protection.Metadata(document)
	}
	return &reply{message: jsonOf(document)}
}

func (s *Server) isEndpoint(path string) bool {
	return slices.Contains([]string{AuthorizeEndpoint, TokenEndpoint, RegisterEndpoint, RevokeEndpoint}, path) ||
		slices.Contains(s.protection.authorization.Locations(), path)
}

// adopt moves the authorization server to an MCP server's origin.
func (a *AuthorizationServer) adopt(origin string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.origin = origin
}

// allScopes returns every scope that some operation requires, sorted.
func (p *protection) allScopes() []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(slices.Collect(maps.Values(p.Scopes))...))))
}

// requiredScopes returns the scopes that a request requires.
func (p *protection) requiredScopes(r Request) []string {
	for _, what := range []string{CallOf(r.Tool), r.Method, r.HTTPMethod, Any} {
		if scopes, named := p.Scopes[what]; named && r.About(what) {
			return scopes
		}
	}
	return nil
}

// checkToken returns the error response for a missing or insufficient token, or nil.
func (s *Server) checkToken(r Request) *reply {
	p := s.protection
	if p == nil || slices.ContainsFunc(p.Open, r.About) {
		return nil
	}
	needed := p.requiredScopes(r)
	challenge := map[string]string{}
	if !p.Within {
		challenge["resource_metadata"] = s.MetadataURL()
	}
	owner, good := p.authorization.validToken(r.Token())
	if !good || !s.isAudience(owner.Resource) {
		if len(needed) > 0 {
			challenge["scope"] = strings.Join(needed, " ")
		}
		if r.Header.Get("Authorization") != "" {
			challenge["error"] = "invalid_token"
		}
		return p.refusal(http.StatusUnauthorized, challenge)
	}
	if rejection := s.rejectProof(r, owner.DPoPKey); rejection != nil {
		return rejection
	}
	missing := slices.DeleteFunc(slices.Clone(needed), func(scope string) bool { return slices.Contains(owner.Scopes, scope) })
	if len(missing) == 0 {
		return nil
	}
	challenge["error"] = "insufficient_scope"
	challenge["scope"] = strings.Join(missing, " ")
	return p.refusal(http.StatusForbidden, challenge)
}

func (p *protection) refusal(status int, params map[string]string) *reply {
	if p.Challenge != nil {
		p.Challenge(status, params)
	}
	refusal := &reply{status: status}
	if len(params) > 0 {
		var parts []string
		for _, name := range slices.Sorted(maps.Keys(params)) {
			parts = append(parts, name+`="`+params[name]+`"`)
		}
		refusal.header = map[string]string{"WWW-Authenticate": "Bearer " + strings.Join(parts, ", ")}
	}
	return refusal
}

// Tokens returns the distinct bearer tokens received, in order of first use.
func (s *Server) Tokens() (tokens []string) {
	for _, r := range s.Requests(Any) {
		if token := r.Token(); token != "" && !slices.Contains(tokens, token) {
			tokens = append(tokens, token)
		}
	}
	return tokens
}
