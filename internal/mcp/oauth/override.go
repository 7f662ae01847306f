package oauth

import (
	"cmp"
	"fmt"
	"maps"
	"net/url"
	"slices"

	"github.com/psych-systems/psych-go/internal/base/hostname"
	"github.com/psych-systems/psych-go/messages"
)

// Override holds an operator's settings for one MCP server. They take precedence over
// discovery. The zero value changes nothing.
type Override struct {
	// AssumeS256 uses PKCE with S256 even if the metadata does not advertise it.
	AssumeS256 bool
	// OmitOfflineAccess requests the scope offline_access only if the Spec or the MCP server names it. By default a
	// login also requests it if the authorization server advertises it.
	OmitOfflineAccess bool
	// Resource replaces the resource parameter (RFC 8707) verbatim. nil sends the
	// metadata's value, and "" omits the parameter. Unless it is nil, the metadata may
	// describe any resource.
	Resource *string
	// Issuer replaces the issuer in the authorization server's metadata, which may be a
	// template. It is also used if the MCP server's metadata is unusable, or names no
	// authorization server that is acceptable and has usable metadata.
	Issuer string
	// AuthorizationEndpoint and TokenEndpoint replace the discovered endpoints.
	AuthorizationEndpoint, TokenEndpoint string
	// AuthorizationParameters are added to the authorization URL. An empty value removes
	// the parameter. The field is a pointer so that Override is comparable.
	AuthorizationParameters *map[string]string
}

// reservedParameters lists the authorization parameters that an operator cannot override, because they secure
// the flow or have settings of their own.
var reservedParameters = []string{
	"client_id", "client_secret", "code_challenge", "code_challenge_method", "code_verifier", "dpop_jkt", "redirect_uri",
	"request", "request_uri", "resource", "response_mode", "response_type", "scope", "state",
}

// Validate checks the endpoints and the authorization parameters.
func (o Override) Validate() error {
	for _, endpoint := range []struct{ name, url string }{
		{"authorization_endpoint", o.AuthorizationEndpoint}, {"token_endpoint", o.TokenEndpoint},
	} {
		if _, err := messages.CanonicalURL(endpoint.url); endpoint.url != "" && err != nil {
			return fmt.Errorf("%s must be an absolute http or https URL without user information or a fragment", endpoint.name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(o.parameters())) {
		if !isVisible(name) || slices.Contains(reservedParameters, name) {
			return fmt.Errorf("authorization_parameters cannot set %.80q: the name is reserved or invalid", name)
		}
	}
	return nil
}

func (o Override) parameters() map[string]string {
	if o.AuthorizationParameters == nil {
		return nil
	}
	return *o.AuthorizationParameters
}

// apply replaces a server's endpoints with the operator's.
func (o Override) apply(server Server) Server {
	server.AuthorizationEndpoint = cmp.Or(o.AuthorizationEndpoint, server.AuthorizationEndpoint)
	if o.TokenEndpoint != "" {
		server.TokenEndpoint = o.TokenEndpoint
		// Drop a discovered revocation endpoint on another origin, because it would receive the tokens that
		// the operator's token endpoint issued.
		if !sameOriginURL(server.RevocationEndpoint, o.TokenEndpoint) {
			server.RevocationEndpoint = ""
		}
	}
	return server
}

func sameOriginURL(a, b string) bool {
	first, errA := url.Parse(a)
	second, errB := url.Parse(b)
	return errA == nil && errB == nil && hostname.SameOrigin(first, second)
}
