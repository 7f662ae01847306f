package oauth

import (
	"cmp"
	"fmt"
	"maps"
	"net/url"
	"slices"

	"github.com/psych-systems/psych-go/grant"
	"github.com/psych-systems/psych-go/internal/base/hostname"
	"github.com/psych-systems/psych-go/messages"
)

// reservedParameters lists the authorization parameters that an operator cannot override, because they secure
// the flow or have settings of their own.
var reservedParameters = []string{
	"client_id", "client_secret", "code_challenge", "code_challenge_method", "code_verifier", "dpop_jkt", "redirect_uri",
	"request", "request_uri", "resource", "response_mode", "response_type", "scope", "state",
}

// ValidateOverride checks the endpoints and the authorization parameters.
func ValidateOverride(o grant.Override) error {
	for _, endpoint := range []struct{ name, url string }{
		{"authorization_endpoint", o.AuthorizationEndpoint}, {"token_endpoint", o.TokenEndpoint},
	} {
		if _, err := messages.CanonicalURL(endpoint.url); endpoint.url != "" && err != nil {
			return fmt.Errorf("%s must be an absolute http or https URL without user information or a fragment", endpoint.name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(extraParameters(o))) {
		if !isVisible(name) || slices.Contains(reservedParameters, name) {
			return fmt.Errorf("authorization_parameters cannot set %.80q: the name is reserved or invalid", name)
		}
	}
	return nil
}

func extraParameters(o grant.Override) map[string]string {
	if o.AuthorizationParameters == nil {
		return nil
	}
	return *o.AuthorizationParameters
}

// applyOverride replaces a server's endpoints with the operator's.
func applyOverride(o grant.Override, server Server) Server {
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
