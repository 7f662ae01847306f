package httpapi

import (
	"net/http"

	"github.com/psych-systems/psych-go/internal/mcp/identitytoken"
)

// mountIdentityKeys publishes the keys that verify identity tokens, and the discovery document that points to them. A
// runtime that cannot sign those tokens has no such routes.
func (a *API) mountIdentityKeys() {
	if a.Runtime == nil {
		return
	}
	for path, encode := range map[string]func() ([]byte, error){
		identitytoken.KeySetPath:            a.Runtime.IdentityKeys,
		"/.well-known/openid-configuration": a.Runtime.IdentityDiscovery,
	} {
		document, err := encode()
		if err != nil {
			continue
		}
		a.mountFunc("GET "+path, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Cache-Control", "public, max-age=60")
			writeBody(w, http.StatusOK, "application/json", document)
		})
	}
}
