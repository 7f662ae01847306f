package deployment

import (
	"cmp"
	"net/http"

	"github.com/psych-systems/psych-go/console"
	"github.com/psych-systems/psych-go/internal/tenant/config"
)

// consolePages returns the console, with single sign-on if the provider has a client ID for it.
func consolePages(provider *config.OIDC) (http.Handler, error) {
	if provider.ClientID == "" {
		return console.Pages(), nil
	}
	settings := cmp.Or(provider.Console, &config.OIDCConsole{})
	scopes := settings.Scopes
	if scopes == nil {
		// The first two provide the claims that often name the principal. Most providers issue a refresh token only for the third.
		scopes = append([]string{"profile", "email", "offline_access"}, provider.Scopes...)
	}
	return console.PagesWithSSO(console.SSO{
		Issuer:     provider.Issuer,
		ClientID:   provider.ClientID,
		Scopes:     scopes,
		Parameters: settings.Parameters,
		IDToken:    settings.IDToken,
		Origins:    settings.Origins,
	})
}
