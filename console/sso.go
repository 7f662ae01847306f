package console

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/hostname"
)

// SSO configures single sign-on with an OpenID Connect provider. The browser runs the authorization code flow with PKCE as
// a public client, and the console's URL is the redirect URI. Every field is public: any visitor can read it.
//
// The API must accept the provider's tokens; see access.NewOIDC.
type SSO struct {
	// Issuer is the provider's URL, from which its endpoints are discovered.
	Issuer string `json:"issuer"`
	// ClientID identifies the console at the provider.
	ClientID string `json:"client_id"`
	// Scopes lists the scopes to request in addition to openid.
	Scopes []string `json:"scopes"`
	// Parameters are added to the authorization request, such as the audience that Auth0 needs. A resource is also sent
	// with token requests.
	Parameters map[string]string `json:"parameters"`
	// IDToken makes the console send the ID token to the API, instead of the access token.
	IDToken bool `json:"id_token"`
	// Origins lists the origins of the provider's token and revocation endpoints, if they differ from the issuer's.
	Origins []string `json:"origins"`
}

// PagesWithSSO is like [Pages], but the sign-in page also offers single sign-on. It does not contact the provider.
func PagesWithSSO(sso SSO) (http.Handler, error) {
	if sso.ClientID == "" {
		return nil, errors.New("console: single sign-on needs a client ID")
	}
	origins, err := originsOf(append([]string{sso.Issuer}, sso.Origins...))
	if err != nil {
		return nil, err
	}
	sso.Origins = origins
	sso.Scopes = distinct(append([]string{"openid"}, sso.Scopes...))
	parameters := map[string]string{} // the page expects an object, not null
	maps.Copy(parameters, sso.Parameters)
	sso.Parameters = parameters
	settings, err := json.Marshal(sso)
	if err != nil {
		return nil, err
	}
	module := fmt.Appendf(nil, "export const sso = %s;\n", settings)
	return withHeaders(policy(origins...), lazySite(map[string][]byte{"settings.js": module})), nil
}

// originsOf returns the origins of the provider's URLs, in a form that is safe to put in a Content Security Policy.
func originsOf(addresses []string) ([]string, error) {
	var origins []string
	for _, address := range addresses {
		var origin string
		if parsed, err := url.Parse(address); err == nil && hostname.IsSecureURL(address) {
			origin = hostname.NormalizeOrigin(parsed.Scheme + "://" + parsed.Host)
		}
		if origin == "" || strings.ContainsAny(origin, ";,'*") {
			return nil, fmt.Errorf("console: %q is not a valid address of an identity provider; use an ASCII https URL, or http on loopback", address)
		}
		origins = append(origins, origin)
	}
	return distinct(origins), nil
}

// distinct returns the first occurrence of each value.
func distinct(values []string) []string {
	var kept []string
	for _, value := range values {
		if !slices.Contains(kept, value) {
			kept = append(kept, value)
		}
	}
	return kept
}
