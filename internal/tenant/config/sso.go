package config

import (
	"fmt"
	"maps"
	"slices"

	"github.com/psych-systems/psych-go/internal/base/hostname"
	"github.com/psych-systems/psych-go/internal/base/strictyaml"
	"github.com/psych-systems/psych-go/internal/base/userid"
	"github.com/psych-systems/psych-go/messages"
)

// OIDCConsole adapts the console's single sign-on to a provider.
type OIDCConsole struct {
	// Scopes lists the scopes that the console requests in addition to openid. The default is profile, email, offline_access and
	// those in http.oidc.scopes.
	Scopes []string `yaml:"scopes"`
	// Parameters are added to the sign-in request, such as the audience that Auth0 needs. Any visitor can read them.
	Parameters map[string]string `yaml:"parameters"`
	// IDToken makes the console send the ID token to the API, instead of the access token. The audiences must then include the
	// client ID.
	IDToken bool `yaml:"id_token"`
	// Origins lists the origins of the provider's token and revocation endpoints, if they differ from the issuer's.
	Origins []string `yaml:"origins"`
}

// reservedParameters lists the parameters that the console sets itself, or that would break or expose the sign-in.
var reservedParameters = []string{
	"client_id", "client_secret", "code_challenge", "code_challenge_method", "nonce", "redirect_uri", "response_mode", "response_type", "scope", "state",
}

// validateTenant checks how a token gets its tenant.
func (o *OIDC) validateTenant(found *strictyaml.Problems) {
	if o == nil || o.FixedTenant == "" {
		return
	}
	const path = "$.http.oidc.fixed_tenant"
	if _, err := messages.NewScope(o.FixedTenant, ""); err != nil || o.FixedTenant == "*" {
		found.Add(path, "http.oidc.fixed_tenant must be the name of one tenant")
	}
	if o.Tenant != "" {
		found.Add(path, "http.oidc has both fixed_tenant and tenant, which names a claim; remove one")
	}
	if o.Require == nil {
		found.Add(path, "http.oidc.fixed_tenant admits everyone who gets a token from the issuer; add require: {CLAIM: VALUE} for a claim that "+
			"only your users have, or require: {} if the issuer is your own")
	}
}

// validateGroups checks the names of the approver groups. A mistake is likely, because the map could be written either way around.
func (o *OIDC) validateGroups(found *strictyaml.Problems) {
	if o == nil {
		return
	}
	const path = "$.http.oidc.approver_groups"
	for _, group := range slices.Sorted(maps.Keys(o.ApproverGroups)) {
		if !userid.IsGroup(group) {
			found.Add(path, `http.oidc.approver_groups: the key %.80q must be a group's name in the rules, with lowercase letters, digits, "_" and "-"; `+
				`the provider's name is the value, as in finance: "/Staff/Finance"`, group)
		} else if o.ApproverGroups[group] == "" {
			found.Add(path, "http.oidc.approver_groups.%s must be the provider's name for that group", group)
		}
	}
}

// validateSSO checks the settings of the console's single sign-on.
func (o *OIDC) validateSSO(found *strictyaml.Problems) {
	if o == nil || o.Console == nil {
		return
	}
	const path = "$.http.oidc.console"
	if o.ClientID == "" {
		found.Add(path, "http.oidc.console configures single sign-on, which also needs http.oidc.client_id")
		return
	}
	if o.Console.IDToken && !slices.Contains(o.Audiences, o.ClientID) {
		found.Add(path+".id_token", "the audience of an ID token is the client ID; add %q to http.oidc.audiences", o.ClientID)
	}
	for _, name := range slices.Sorted(maps.Keys(o.Console.Parameters)) {
		if slices.Contains(reservedParameters, name) {
			found.Add(path+".parameters."+name, "http.oidc.console.parameters cannot set %s, because the console controls it; remove it", name)
		}
	}
	for i, origin := range o.Console.Origins {
		if hostname.NormalizeOrigin(origin) == "" || !isSecureURL(origin) {
			found.Add(fmt.Sprintf("%s.origins[%d]", path, i),
				"each entry of http.oidc.console.origins must be one ASCII https origin without a path or wildcard, such as https://login.example.com")
		}
	}
}
